import { expect, test } from "vitest";
import { sshOptions } from "../../../src/docker/ssh.ts";
import { safeResources, UnexpectedContent } from "../../../src/operations/adopt/safeResources.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { specEnvironment } from "../../../src/plan/recordedSpec.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";
import { findInvalidValue, listLocalTargets } from "../../../src/plan/untrustedSpec.ts";
import { readEncryption, stackInitArgs } from "../../../src/pulumi/stack.ts";
import { secretSignature } from "../../../src/pulumi/state.ts";

const hosts = [..."abc"].map((name, index) => ({ name, address: `10.0.0.${index + 1}`, docker: `ssh://root@${name}` }));
const config = { mode: "async", hosts, nodes: [{ name: "pg-1", host: "a" }] };
const spec = validateSpec({ stack: "dev", config, secure: [] });
const withEngine = (docker: string) => ({ ...spec, hosts: [{ ...hosts[0]!, docker }] });

const secret = (value: unknown) => ({
  [secretSignature]: "1b47061264138c4ac30d75fd1eb44270",
  plaintext: JSON.stringify(value),
});
const resource = (type: string, fields: object) => ({
  urn: `urn:pulumi:dev::project::${type}::name`,
  type,
  custom: true,
  ...fields,
});
const hook = (outputs: object) => resource("command:local:Command", { outputs });
const provider = (inputs: object) => resource("pulumi:providers:docker", { inputs });
const adopt = (each: object) => safeResources([each as never], planCluster(spec), "dev")[0];
const release = "exec node src/apply/main.ts release-machine";

test.each<[string, object]>([
  ["a hook's own command", hook({ delete: "touch /tmp/owned" })],
  ["a command after a known one", hook({ delete: `${release}; id` })],
  ["a command in a secret", hook({ delete: secret("id") })],
  ["a variable that loads code", hook({ delete: release, environment: { NODE_OPTIONS: "--import=data:," } })],
  ["such a variable in a secret", hook({ delete: release, environment: secret({ BASH_ENV: "$(id)" }) })],
  ["such a variable beside a secret", hook({ ...secret({ delete: release }), environment: { BASH_ENV: "$(id)" } })],
  ["another stack's volume", hook({ delete: release, environment: { VOLUMES: "dev-config photos" } })],
  ["this machine's Engine", hook({ delete: release, environment: { DOCKER_HOST: "unix:///run/docker.sock" } })],
  ["a spec of another stack", hook({ environment: specEnvironment({ ...spec, stack: "prod" }) })],
  ["a spec with this machine's Engine", hook({ environment: specEnvironment(withEngine("tcp://localhost:2375")) })],
  ["an asset", hook({ triggers: [{ [secretSignature]: "c44067f5952c0a294b673a41bacd8c17", path: "/etc/passwd" }] })],
  ["a dynamic provider's code", resource("pulumi-nodejs:dynamic:Resource", {})],
  ["a remote command", resource("command:remote:Command", {})],
  ["another provider", resource("pulumi:providers:aws", {})],
  ["a provider as a component", resource("pulumi:providers:aws", { custom: false })],
  ["a type that differs from the URN's", { ...hook({ delete: "id" }), type: "tls:index/privateKey:PrivateKey" }],
  ["another Pulumi stack", { ...hook({}), urn: "urn:pulumi:prod::project::command:local:Command::name" }],
  ["a login for ssh's shell", provider({ host: "ssh://a%24(id)@b" })],
  ["a plugin's path as its version", provider({ version: "1.0.0/../../x" })],
  ["a volume to delete", resource("docker:index/volume:Volume", { id: "photos" })],
  ["a container to delete", resource("docker:index/container:Container", { id: "photos" })],
  ["an image to delete", resource("docker:index/remoteImage:RemoteImage", { outputs: { keepLocally: false } })],
])("`adopt` refuses a copy of the state with %s", (_, each) => {
  expect(() => adopt(each)).toThrow(UnexpectedContent);
});

test("a hook keeps its values, and gets this checkout's script and the default shell", () => {
  const environment = { STACK: "dev", SECRETS: secret("{}") };
  const recorded = { delete: "exec node /tmp/other/apply/main.js release-machine", interpreter: ["id"], dir: "/" };
  expect(adopt({ ...hook({ ...recorded, environment }), Outputs: { delete: "id" } })).toEqual(
    hook({ delete: release, environment }),
  );
});

test("a provider keeps its Engine and that host's key, and gets this machine's plugin and ssh options", () => {
  const host = "ssh://root@a";
  const options = sshOptions(`${host}#ssh-ed25519:AAAA`);
  const recorded = {
    sshOpts: JSON.stringify([...options, "-o", "ProxyCommand=id"]),
    pluginDownloadURL: "https://example.test",
    __internal: { pluginDownloadURL: "https://example.test" },
  };
  expect(adopt(provider({ host, version: "5.2.0", ...recorded }))).toEqual(
    provider({ host, version: "5.2.0", sshOpts: JSON.stringify(options), __internal: {} }),
  );
});

test.each<[object, string | undefined]>([
  [{}, undefined],
  [withEngine("ssh://me%40example.com@[::2]:22/run/docker.sock#ssh-ed25519:AA+/=="), undefined],
  [withEngine("ssh://-oProxyCommand=id"), '"ssh://-oProxyCommand=id"'],
  [withEngine("ssh://`id`@a"), '"ssh://`id`@a"'],
  [{ stack: "prod" }, '"prod"'],
  [{ database: "a; id" }, '"a; id"'],
  [{ nodes: [{ name: "x/../../other" }] }, '"x/../../other"'],
])("a host's record with %j has the invalid value %s", (values, invalid) => {
  expect(findInvalidValue({ ...spec, ...values }, "dev")).toBe(invalid);
});

test("a record's Engines and files on this machine are found", () => {
  const recorded = { ...withEngine("ssh://root@127.0.0.1"), copies: { rules: "../../.profile" } };
  expect([listLocalTargets(spec), listLocalTargets(recorded as never)]).toEqual([
    [],
    ["a Docker Engine", "../../.profile"],
  ]);
});

test.each([
  ["secretsprovider: awskms://alias/a\nencryptedkey: AQ", ["--secrets-provider", "awskms://alias/a"]],
  ["secretsprovider: passphrase\nencryptionsalt: v1:a", []],
  ["", []],
])("a stack with the file %j is created with %j", (text, options) => {
  expect(stackInitArgs("dev", readEncryption(text).secretsProvider).slice(4)).toEqual(options);
});
