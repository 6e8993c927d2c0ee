import { isDeepStrictEqual } from "node:util";
import { type ClusterPlan, clientScope } from "../../../../src/model/clusterPlan.ts";
import { untilOrTimeout } from "../../../../src/util/until.ts";
import type { CommandResult, TestCluster } from "../../../support/cluster.ts";
import { Announcement } from "../../../support/edits/announcement.ts";
import type { Mapping } from "../../../support/edits/paths.ts";
import { schemaFiles } from "../../../support/edits/values.ts";
import { type ClientOptions, whileWriting } from "./client.ts";
import { takeInventory } from "./inventory.ts";
import { listRunning } from "./processes.ts";

/** One preview and one `up`. */
export interface Run {
  readonly file: Mapping;
  readonly by: "pulumi" | "npm";
  /** Sent when `up` prints these words, if it ever does. */
  readonly interrupt?: { readonly words: string; readonly signal: "SIGINT" | "SIGKILL" };
}

export type Outcome = "applied" | "refused" | "interrupted";

/** Applies stack files to a running cluster, and judges each run by its own queries. */
export class EditedCluster {
  /** The last applied file. */
  file: Mapping;
  /** What the last edit has printed, and how each of its runs has ended. */
  output = "";
  outcomes: Outcome[] = [];
  private plan: ClusterPlan;
  private password = "";
  private readonly cluster: TestCluster;
  private readonly acknowledged: string[] = [];
  private faults: string[] = [];
  private announcements: Announcement[] = [];

  private constructor(cluster: TestCluster, file: Mapping) {
    this.cluster = cluster;
    this.file = file;
    this.plan = cluster.plan;
  }

  /** `cluster` runs with `file`. */
  static async of(cluster: TestCluster, file: Mapping): Promise<EditedCluster> {
    const edited = new EditedCluster(cluster, file);
    if (file.mode !== "logical")
      await cluster.sql(await cluster.primary(), `set role app; ${schemaFiles["schema/tables.sql"]}`, "app");
    return edited;
  }

  /**
   * Does the first run while a client writes. If that is interrupted, does further ones until one is applied. Returns the
   * broken promises, and throws if the cluster cannot take another edit.
   */
  async edit(...runs: readonly Run[]): Promise<readonly string[]> {
    [this.faults, this.announcements, this.outcomes, this.output] = [[], [], [], ""];
    const { cluster, plan } = this;
    const primary = await cluster.primary(clientScope(plan).nodes);
    const { acknowledged, closed } = await whileWriting(cluster.before, await this.clientOptions(runs), async () => {
      for (const run of runs) {
        this.outcomes.push(await this.run(run));
        if (this.outcomes.at(-1) === "refused" && (await this.followRemedies(run))) return;
        if (this.outcomes[0] !== "interrupted" || this.outcomes.includes("applied")) return;
      }
      throw new Error("no file could be applied after the interruption");
    });
    for (const [endpoint, error] of Object.entries(closed)) {
      const servers = { port: [primary], "pooling.port": [primary], readOnlyPort: clientScope(plan).nodes }[endpoint];
      const role = endpoint === "pooling.port" ? "pool" : "proxy";
      if (!this.announcements.some((each) => each.disconnects(plan, role, servers ?? [endpoint])))
        this.faults.push(`a connection to ${endpoint} was closed unannounced: ${error}`);
    }
    if (this.plan.rotation.passwords !== plan.rotation.passwords) this.password = "";
    this.acknowledged.push(...acknowledged);
    await this.checkRows();
    return this.faults;
  }

  /** Deletes the leftovers that a refusal protects, with the command that it prints. Returns whether the file was then applied. */
  private async followRemedies(run: Run): Promise<boolean> {
    const followed = new Set<string>();
    while (this.outcomes.at(-1) === "refused") {
      const lastPreview = this.output.slice(this.output.lastIndexOf(`$ ${run.by} preview`));
      const remedy = /delete them and run `up` again:\n +((?:npm|docker) .*)/.exec(lastPreview)?.[1];
      if (!remedy) return false;
      if (followed.has(remedy)) throw new Error(`the remedy has not helped: ${remedy}`);
      followed.add(remedy);
      await this.cluster.paste(remedy);
      this.outcomes.push(await this.run({ file: run.file, by: run.by }));
    }
    return true;
  }

  private async clientOptions(runs: readonly Run[]): Promise<ClientOptions> {
    const { hosts, port, readOnlyPort, pooling, nodes, listeners, maxLag } = this.plan;
    this.password ||= /:(\w+)@/.exec(await this.cluster.connectionString())![1]!;
    const idle = {
      // With `maxLag`, a busy machine is reason enough to close the sessions of a standby.
      ...(nodes.length > 1 && !maxLag && { readOnlyPort }),
      ...(pooling && { "pooling.port": pooling.port }),
      ...Object.fromEntries(listeners.slice(2).map(({ name, external }) => [name, external])),
    };
    const writeTo = [...new Set([port, ...runs.map(({ file }) => Number(file.port))])];
    return { host: hosts[0]!.address, password: this.password, writeTo, idle };
  }

  private async run(run: Run): Promise<Outcome> {
    const { cluster } = this;
    const isSettled = !this.outcomes.includes("interrupted");
    cluster.replaceConfig(run.file);
    const preview = await this.command(run, "preview");
    const isUnchecked = !isSettled && preview.stdout.includes("not checked, because containers are stopped");
    if (preview.exitCode !== 0 && !isUnchecked) return this.expectRefusal(run, preview, isSettled);
    this.announcements.push(new Announcement(preview.stdout));
    const before = await listRunning(this.plan);
    const up = await this.command(run, "up");
    if (isUnchecked && up.exitCode !== 0 && up.stderr.includes("Nothing was changed")) return "refused";
    if (up.exitCode !== 0 && !up.wasInterrupted)
      throw new Error("`up` has failed, although the preview had passed", { cause: up.stderr + up.stdout });

    const after = await listRunning(this.plan);
    // Docker and Patroni complete a stop or a restart that an interrupted run has asked for.
    const announced = up.wasInterrupted || isSettled ? this.announcements.slice(-1) : this.announcements;
    for (const { name, role, id, server } of before) {
      const now = after.find((each) => each.id === id);
      if (!now && !this.announcements.at(-1)!.replaces(name, role))
        this.faults.push(`the container ${name} was replaced or removed unannounced`);
      if (now && server && now.server !== server && !announced.some((each) => each.restarts(name)))
        this.faults.push(`PostgreSQL on ${name} was restarted unannounced`);
    }
    if (up.exitCode !== 0) return "interrupted";

    [this.file, this.plan] = [run.file, cluster.plan];
    const second = await this.command({ ...run, by: "pulumi" }, "preview", "--expect-no-changes");
    if (second.exitCode !== 0 || !new Announcement(second.stdout).isEmpty)
      this.faults.push("the second preview shows a change");
    return "applied";
  }

  private async expectRefusal({ file, by }: Run, preview: CommandResult, isSettled: boolean): Promise<Outcome> {
    const { cluster } = this;
    const describe = async () => {
      cluster.replaceConfig(this.file);
      return isSettled ? [await listRunning(this.plan), await takeInventory(cluster)] : [];
    };
    const before = await describe();
    cluster.replaceConfig(file);
    const up = await this.command({ file, by }, "up");
    if (up.exitCode === 0) throw new Error("`up` has applied an edit that the preview had refused");
    if (!isDeepStrictEqual(before, await describe())) throw new Error("a refused `up` has changed the cluster");
    // An interrupted run may have left the cluster stopped, which is a reason to refuse, with a remedy.
    const failedCheck = isSettled ? /Cannot check/ : /Cannot check(?!.*\s+What to do:)/;
    for (const { stdout, stderr } of [preview, up])
      if (!/Nothing was changed|`up` refuses this/.test(stdout + stderr) || failedCheck.test(stdout + stderr))
        this.faults.push("a command has failed without refusing the edit");
    return "refused";
  }

  private async command({ by, interrupt }: Run, verb: "preview" | "up", ...options: readonly string[]) {
    let wasInterrupted = false;
    const action = (group: number) => {
      wasInterrupted = true;
      process.kill(-group, interrupt!.signal);
    };
    const yes = by === "pulumi" ? ["--yes", "--skip-preview"] : ["--yes"];
    const result =
      verb === "up"
        ? await this.cluster.tryBy(by, [verb, ...yes], interrupt && { words: interrupt.words, action })
        : await this.cluster.tryBy(by, [verb, ...options]);
    this.output += `\n$ ${by} ${verb} (exit code ${result.exitCode})\n${result.stderr}${result.stdout}`;
    return { ...result, wasInterrupted };
  }

  /** Every acknowledged row must reach each node, except for subscribers to which its table is not published. */
  private async checkRows(): Promise<void> {
    const { plan, cluster } = this;
    const subscribers = (plan.logical?.publications ?? [])
      .filter(
        ({ allTables, schemas, tables }) =>
          allTables || schemas[0] || tables.some(({ name }) => name === "public.written"),
      )
      .flatMap((each) => each.subscribers);
    const query = `select unnest('{${this.acknowledged}}'::uuid[]) except select id from written`;
    for (const node of new Set([...clientScope(plan).nodes, ...subscribers])) {
      const countMissing = async () => (await cluster.sql(node, query, "app")).length;
      if (!(await untilOrTimeout(async () => (await countMissing()) === 0 || undefined, { timeout: 30_000 })))
        throw new Error(`${node} lacks ${await countMissing()} acknowledged rows`);
    }
  }
}
