import { type Container, ignoreNotRunning } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import { startMeter } from "../util/meter.ts";
import { say } from "../util/progress.ts";

/** The image of an earlier release does not have this program. */
const program = "/usr/local/lib/postgres-cluster/recovery_progress.py";

/** A clone that keeps failing during a wait copies the same bytes again and again. */
const maxFailedClones = 2;

interface Report {
  readonly failedClones: number;
  readonly step: string;
  readonly positions: readonly string[];
  readonly replay?: { readonly at: number; readonly end: number };
}

/**
 * Measures the work of nodes that are not ready yet, so that a wait does not time out during a clone, a rewind or WAL
 * replay. Prints the progress of the last two.
 */
export class RecoveryWatch {
  private readonly positions = new Set<string>();
  private readonly replays = new Map<string, { start: number; describe: ReturnType<typeof startMeter> }>();
  private readonly earlierFailedClones = new Map<string, number>();
  private polledAt = performance.now();
  private readonly pollIntervalMs: number;

  /** Most nodes are ready before the first poll. */
  constructor(pollIntervalMs = 5_000) {
    this.pollIntervalMs = pollIntervalMs;
  }

  /** For `until`. A server that crashes and repeats the same work makes no progress. */
  get progress(): number {
    return this.positions.size;
  }

  /** May be called at any rate. */
  async poll(nodes: readonly Container[]): Promise<void> {
    if (performance.now() - this.polledAt < this.pollIntervalMs) return;
    await Promise.all(nodes.map((node) => this.pollNode(node)));
    this.polledAt = performance.now();
  }

  private async pollNode(node: Container): Promise<void> {
    const result = await Shell.in(node).run(`timeout 10 python3 ${program}`).catch(ignoreNotRunning);
    if (result?.exitCode !== 0) return; // no evidence of progress
    const { step, positions, replay, failedClones }: Report = JSON.parse(result.stdout);
    if (!this.earlierFailedClones.has(node.name)) this.earlierFailedClones.set(node.name, failedClones);
    if (failedClones - this.earlierFailedClones.get(node.name)! > maxFailedClones) return;
    const before = this.progress;
    for (const position of positions) this.positions.add(`${node.name} ${position}`);
    if (this.progress === before) return;
    if (step.startsWith("rewind")) say(`${node.name}: ${step}`);
    if (!replay) return;
    const known = this.replays.get(node.name);
    if (!known || replay.at < known.start) this.replays.set(node.name, { start: replay.at, describe: startMeter() });
    else say(`${node.name}: replaying WAL: ${known.describe(replay.at - known.start, replay.end - known.start)}`);
  }
}
