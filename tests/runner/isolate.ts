import { mkdirSync } from "node:fs";
import { join } from "node:path";

// Runs before each test file: a test sees nothing of the user's shell, such as a Pulumi backend, a passphrase or PGHOST.

/** How this machine reaches programs and registries, and the tests' own options. */
const always = /^(PATH|TMPDIR|NODE_ENV|NODE_COMPILE_CACHE|VITEST.*|TEST_.*)$/;
const withDocker =
  /^(HOME|USER|XDG_(CACHE_HOME|RUNTIME_DIR)|DOCKER_.*|PULUMI_HOME|POSTGRES_CLUSTER_BASE_IMAGE.*|.*_proxy|NODE_EXTRA_CA_CERTS|SSL_CERT_.*|npm_config_(registry|userconfig))$/i;

const cache = join(import.meta.dirname, "../../node_modules/.cache");
const usesDocker = process.env.TEST_USES_DOCKER !== undefined;
for (const name of Object.keys(process.env)) {
  if (!always.test(name) && !(usesDocker && withDocker.test(name))) delete process.env[name];
}
process.env.LANG = "C.UTF-8";
if (usesDocker) {
  // The user may be logged in to a backend that matters.
  process.env.PULUMI_CREDENTIALS_PATH = join(cache, "no-login");
} else {
  process.env.HOME = join(cache, "empty-home");
  mkdirSync(process.env.HOME, { recursive: true });
  // The user's ~/.gitconfig may be what allows a checkout that another user owns.
  Object.assign(process.env, {
    GIT_CONFIG_COUNT: "1",
    GIT_CONFIG_KEY_0: "safe.directory",
    GIT_CONFIG_VALUE_0: process.cwd(),
  });
}
