import { join } from "node:path";
import { projectDir } from "../../src/util/project.ts";

/** For a command in a copy of this checkout: it chooses its own backend and passphrase, and takes this checkout's Pulumi. */
export function environmentOfCopy(): NodeJS.ProcessEnv {
  const { PULUMI_BACKEND_URL, PULUMI_CONFIG_PASSPHRASE_FILE, PULUMI_CONFIG_PASSPHRASE, ...env } = process.env;
  return {
    ...env,
    PULUMI_HOME: env.PULUMI_HOME ?? join(projectDir, ".pulumi-home"),
    // The developer who runs the tests may be logged in to a backend that matters.
    PULUMI_CREDENTIALS_PATH: join(projectDir, "node_modules", ".cache", "no-login"),
  };
}

/** Only the variables by which this machine reaches Docker and the registries, and a PATH without this checkout. */
export function environmentOfNewUser(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) =>
    /^DOCKER_HOST$|_proxy$|^NODE_EXTRA_CA_CERTS$|^SSL_CERT/i.test(name),
  );
  const path = process.env.PATH!.split(":").filter((folder) => !folder.startsWith(projectDir));
  return { ...Object.fromEntries(kept), PATH: path.join(":") };
}
