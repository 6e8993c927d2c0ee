import type { ClusterPlan } from "../model/clusterPlan.ts";
import { type Evidence, type NoAnswer, serverOf } from "../observe/evidence.ts";
import type { Server } from "../observe/server.ts";
import type { Connections } from "../postgres/connections.ts";
import { textTable } from "../util/textTable.ts";
import { formatBytes } from "../util/units.ts";
import { byName, readNode } from "./gather.ts";
import { formatLag } from "./report.ts";

/** What `watch --json` prints each time. */
interface View {
  readonly stack: string;
  /** ISO 8601. */
  readonly at: string;
  readonly nodes: readonly WatchedNode[];
}

/** A field is null if it does not apply, is unknown, or is a rate that needs a second sample. */
interface WatchedNode {
  readonly name: string;
  readonly role: "primary" | "standby" | null;
  readonly state: string;
  readonly syncState: string | null;
  /** Behind the primary's flushed WAL. */
  readonly flushLagBytes: number | null;
  readonly replayLagBytes: number | null;
  readonly replayLagSeconds: number | null;
  /** Written by a primary, received by a standby. */
  readonly walBytesPerSecond: number | null;
  /** In the application's database, like those below. */
  readonly transactionsPerSecond: number | null;
  readonly rowsWrittenPerSecond: number | null;
  readonly rowsReadPerSecond: number | null;
}

/** Polls every node, over connections that stay open. */
export class Watch {
  private readonly plan: ClusterPlan;
  private readonly connections: Connections;
  /** Queries in flight, so that a node never has more than one. */
  private readonly pending = new Map<string, Promise<Server | NoAnswer>>();
  private previous: Evidence["servers"] = {};

  constructor(plan: ClusterPlan, connections: Connections) {
    this.plan = plan;
    this.connections = connections;
  }

  /** A node that takes longer than `timeoutMs` is shown as not responding. */
  async poll(timeoutMs: number): Promise<View> {
    const servers = await byName(this.plan.nodes, (name) => this.sample(name, timeoutMs));
    const view = buildView(this.plan, servers, this.previous);
    this.previous = servers;
    return view;
  }

  private async sample(node: string, timeoutMs: number): Promise<Server | NoAnswer> {
    const answer =
      this.pending.get(node) ??
      readNode(this.plan, this.connections, node).finally(() => {
        this.pending.delete(node);
      });
    this.pending.set(node, answer);
    const timeout = Promise.withResolvers<NoAnswer>();
    const timer = setTimeout(() => timeout.resolve({ noAnswer: "does not answer" }), timeoutMs);
    return Promise.race([answer, timeout.promise]).finally(() => clearTimeout(timer));
  }
}

/** Builds the view from two successive samples. */
function buildView({ stack, nodes }: ClusterPlan, servers: Evidence["servers"], previous: Evidence["servers"]): View {
  const primaries = nodes.flatMap(({ name }) => serverOf({ servers }, name) ?? []).filter(({ standby }) => !standby);
  return {
    stack,
    at: new Date().toISOString(),
    nodes: nodes.map(({ name }) => {
      const answer = servers[name]!;
      const [server, earlier] = [serverOf({ servers }, name), serverOf({ servers: previous }, name)];
      const rate = (counter: (server: Server) => number | null): number | null => {
        if (!server || earlier?.startedAt !== server.startedAt || earlier.standby !== server.standby) return null;
        const [from, to] = [counter(earlier), counter(server)];
        return from === null || to === null || to < from ? null : (to - from) / (server.at - earlier.at);
      };
      const row = server && primaries.flatMap(({ standbys }) => standbys).find((each) => each.name === name);
      return {
        name,
        role: server ? (server.standby ? "standby" : "primary") : null,
        state: "noAnswer" in answer ? answer.noAnswer : answer.standby ? (row?.state ?? "not streaming") : "running",
        syncState: row?.syncState ?? null,
        flushLagBytes: row?.flushLag ?? null,
        replayLagBytes: row?.replayLag ?? null,
        replayLagSeconds: server?.replayLagSeconds ?? null,
        walBytesPerSecond: rate(({ flushed }) => flushed),
        transactionsPerSecond: rate(({ transactions }) => transactions),
        rowsWrittenPerSecond: rate(({ rowsWritten }) => rowsWritten),
        rowsReadPerSecond: rate(({ rowsRead }) => rowsRead),
      };
    }),
  };
}

export function renderView({ stack, at, nodes }: View): string {
  const bytes = (value: number | null) => (value === null ? "" : formatBytes(value));
  const count = (value: number | null) =>
    value === null ? "" : value.toLocaleString("en", { maximumFractionDigits: 0 });
  const head = ["name", "role", "state", "sync", "flush lag", "replay lag", "WAL/s", "tx/s", "written/s", "read/s"];
  const rows = nodes.map((node) => [
    node.name,
    node.role ?? "?",
    node.state,
    node.syncState ?? "",
    bytes(node.flushLagBytes),
    formatLag(node.replayLagBytes, node.replayLagSeconds),
    bytes(node.walBytesPerSecond),
    count(node.transactionsPerSecond),
    count(node.rowsWrittenPerSecond),
    count(node.rowsReadPerSecond),
  ]);
  return `${stack}  ${new Date(at).toLocaleTimeString("en-GB")}  (Ctrl-C to quit)\n${textTable(head, rows)}`;
}
