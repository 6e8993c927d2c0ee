import { expect, onTestFinished, test, vi } from "vitest";
import { type EditContext, type Guard, runGuards, type TargetContext } from "../../../../src/cluster/guard.ts";
import { findUnreachableHosts } from "../../../../src/docker/clusterContainers.ts";
import { guards } from "../../../../src/operations/up/guards.ts";
import { readAhead } from "../../../../src/operations/up/preflight.ts";
import { compareDeclarations } from "../../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";
import type { RecordedResource } from "../../../../src/pulumi/state.ts";
import { Unreadable } from "../../../../src/util/userError.ts";
import { type Answers, MockEngine } from "../../../support/mockEngine.ts";

/** What a guard gets to see. By default: an unchanged cluster named `shop`, an empty state, and Engines without any object. */
export interface Situation {
  /** Keys of the applied stack file. With `hosts`, a list of names, it has a node `pg-NAME` on each. */
  readonly applied?: Config;
  /** The keys that the edit changes. */
  readonly edit?: Config;
  readonly resources?: readonly Partial<RecordedResource>[];
  readonly answers?: Answers;
  /** The hosts whose Engine does not answer. */
  readonly down?: readonly string[];
  /** Returns the rows of any query. */
  readonly query?: (sql: string) => readonly object[];
  readonly context?: Partial<TargetContext & EditContext>;
  readonly ofEdit?: Partial<EditContext["edit"]>;
  /** Replaces the readings that need a process in a container. */
  readonly arrange?: () => unknown;
  /** The evidence that cannot be read. */
  readonly missing?: "engine" | "state" | "reading";
}

type Config = { readonly hosts?: readonly string[] | undefined } & Readonly<Record<string, unknown>>;

/** `outcome` is matched against a text such as `refuse: the reason`, `unknown: …`, `warn: …` or `pass`. */
export type Row = readonly [name: string, situation: Situation, outcome: RegExp];

export const unreadable = (): Promise<never> => readAhead(Promise.reject(new Unreadable("no answer", "repair it")));

const emptyEngine: Answers = {
  "GET /version": { Version: "28.0.0", ApiVersion: "1.48" },
  "GET /info": { ID: "A", Name: "a", MemTotal: 2 ** 34 },
  "GET /containers/json": [200, []],
  "GET /networks": [200, []],
  "GET /volumes": { Volumes: [] },
};

async function outcomeOf(guard: Guard<never>, situation: Situation): Promise<string> {
  const { resources = [], down = [], missing, query = () => [] } = situation;
  await using engines = new AsyncDisposableStack();
  const start = async () =>
    engines.use(
      missing === "engine"
        ? await MockEngine.start({}, [500, { message: "I/O error" }])
        : await MockEngine.start({ ...emptyEngine, ...situation.answers }, [404, { message: "No such container" }]),
    ).host;
  const sockets: Record<string, string> = { a: await start(), b: await start(), c: await start(), d: await start() };
  vi.stubEnv("DOCKER_HOST", sockets.a);
  const declare = ({ hosts, ...keys }: Config) => {
    const onHosts = hosts && {
      hosts: hosts.map((entry) => {
        const [name = "", site] = entry.split("@");
        const docker = down.includes(name) ? `${sockets[name]}.gone` : sockets[name];
        return { name, docker, address: `10.0.0.${name.charCodeAt(0)}`, ...(site && { site }) };
      }),
      nodes: hosts.map(([name]) => ({ name: `pg-${name}`, host: name })),
    };
    const config = { mode: "async", nodes: [{ name: "pg-a" }], ...onHosts, ...keys };
    const spec = validateSpec({ stack: "shop", config, secure: [] });
    return { spec, plan: planCluster(spec) };
  };
  const [applied, declared] = [declare({ ...situation.applied }), declare({ ...situation.applied, ...situation.edit })];
  const use = async (_: unknown, work: (client: object) => unknown) =>
    work({ query: async (sql: string) => ({ rows: query(sql) }) });
  const none = Promise.resolve([]);
  const context = {
    ...declared,
    state: missing === "state" ? unreadable() : Promise.resolve({ resources, pending: [] }),
    record: Promise.resolve(applied),
    isPreview: false,
    allowsDataLoss: false,
    image: "image",
    connections: { use, useIfUp: use },
    unreachableHosts: findUnreachableHosts(declared.plan),
    edit: { applied, changes: compareDeclarations(applied, declared), faults: none, losses: none, ...situation.ofEdit },
    ...situation.context,
  };
  situation.arrange?.();
  const { objection, warnings } = await runGuards([guard], context as never);
  if (objection) return `${objection.result}: ${objection.text}`;
  return warnings.length > 0 ? `warn: ${warnings.join("\n")}` : "pass";
}

/** Tests each guard of one kind against its rows. `needNoEvidence`: the subjects of the guards that read only the declarations. */
export function testGuards(
  kind: "target" | "edit",
  tables: Readonly<Record<string, readonly Row[]>>,
  needNoEvidence: readonly string[],
): void {
  const list = guards.flatMap((each): readonly Guard<never>[] => each[kind] ?? []);
  test("each guard has a table, with a row for missing evidence", () => {
    expect(Object.keys(tables).sort()).toEqual(list.map(({ subject }) => subject).sort());
    const without = Object.keys(tables).filter((subject) => tables[subject]!.every(([, { missing }]) => !missing));
    expect(without).toEqual(needNoEvidence);
  });
  for (const guard of list)
    for (const [name, situation, outcome] of tables[guard.subject] ?? [])
      test(`${guard.subject}: ${name}`, async () => {
        onTestFinished(() => void vi.unstubAllEnvs().restoreAllMocks());
        expect(await outcomeOf(guard, situation)).toMatch(outcome);
      });
}
