import { isDeepStrictEqual } from "node:util";
import type { Declared } from "../../../src/model/change.ts";
import type { Mode } from "../../../src/model/clusterSpec.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";
import { UserError } from "../../../src/util/userError.ts";
import { listOf, type Mapping, placesOf, swap } from "./paths.ts";
import type { Random } from "./random.ts";
import { portKeys, type Surroundings, schemaFiles, valuesByKey } from "./values.ts";

const lists = ["nodes", "nodes", "nodes", "databases", "roles", "slots", "publications"];
/** Keys that restart or replace something. They are chosen more often, because the order of the steps matters for them. */
const disruptiveKeys = ["mode", "resources.shmSize", "parameters.max_connections", "pooling.port", "port"];
/** So that a chain runs on two cores. */
const maxEntries = 3;

/** Generates valid stack files, each from the one before. `up` may still refuse the step from one to the next. */
export class EditGenerator {
  private readonly random: Random;
  private readonly surroundings: Surroundings;
  private readonly values: ReturnType<typeof valuesByKey>;

  constructor(random: Random, surroundings: Surroundings) {
    this.random = random;
    this.surroundings = surroundings;
    this.values = valuesByKey(surroundings);
  }

  /** `fixed`: keys that no edit sets, such as `postgres`. */
  firstFile(mode: Mode, fixed: Mapping = {}): Mapping {
    const { ports, hosts } = this.surroundings;
    const names = this.random.shuffle(this.values["nodes[].name"]!).slice(0, 2);
    const nodes = names.map((name, index) => ({ name, ...(hosts[index] && { host: hosts[index] }) }));
    const file: Mapping = { mode, port: ports[0], nodes, roles: [{ name: "svc", access: "write" }], ...fixed };
    if (mode === "logical")
      Object.assign(file, { publisher: names[0], publications: [{ name: "p", tables: ["public.written"] }] });
    this.completeFile(file);
    return file;
  }

  /** Changes one to four keys, and whatever else must change for the file to stay valid. */
  edit(file: Mapping): Mapping {
    let edited = file;
    for (let left = 1 + this.random.below(4); left > 0; ) {
      const draft = structuredClone(edited);
      this.mutate(draft);
      this.completeFile(draft);
      if ([file, edited].some((each) => isDeepStrictEqual(each, draft)) || !this.isValid(draft)) continue;
      edited = draft;
      left--;
    }
    return edited;
  }

  declare(file: Mapping): Declared {
    const spec = validateSpec({ stack: this.surroundings.stack, config: file, secure: [] });
    return { spec, plan: planCluster(spec) };
  }

  private isValid(file: Mapping): boolean {
    try {
      // The default of `readOnlyPort` must be a free port too.
      return this.surroundings.ports.includes(this.declare(file).spec.readOnlyPort);
    } catch (error) {
      if (error instanceof UserError) return false;
      throw error;
    }
  }

  private mutate(file: Mapping): void {
    const { random } = this;
    const keys = Object.keys(this.values);
    const keysInUse = keys.filter((key) => placesOf(file, key).some((place) => place.get() !== undefined));
    const mutations: readonly (readonly [weight: number, run: () => void])[] = [
      [11, () => this.setKey(file, random.pick(keys))],
      [5, () => this.setKey(file, random.pick(disruptiveKeys))],
      [3, () => this.setKey(file, random.pick(keysInUse))],
      [2, () => random.pick(placesOf(file, random.pick(keysInUse))).set(undefined)],
      [2, () => delete file[random.pick(Object.keys(file).filter((key) => !["hosts", "postgres"].includes(key)))]],
      [9, () => this.addEntry(file, random.pick(lists))],
      [4, () => this.removeEntry(file, random.pick(lists))],
      [6, () => this.setKey(file, `${random.pick([...new Set(lists)])}[].name`)],
      [3, () => listOf(file, random.pick([...lists, "hosts"])).reverse()],
      [2, () => this.swapValues(file, [random.pick(keysInUse)])],
      [1, () => this.swapValues(file, portKeys)],
    ];
    random.pick(mutations.flatMap(([weight, run]) => Array<() => void>(weight).fill(run)))();
  }

  private setKey(file: Mapping, key: string): void {
    const [places, values] = [placesOf(file, key), this.values[key]!];
    if (places.length === 0 || values.length === 0) return;
    const value = this.random.pick(values);
    this.random.pick(places).set(value);
    this.releaseName(file, key, value);
  }

  /** A name that `roles` takes leaves `databases`, and the other way round. */
  private releaseName(file: Mapping, key: string, name: unknown): void {
    const other = { "roles[].name": "databases", "databases[].name": "roles" }[key];
    if (other) file[other] = listOf(file, other).filter((entry) => entry.name !== name);
  }

  private addEntry(file: Mapping, list: string): void {
    const { random } = this;
    const entries = listOf(file, list);
    if (entries.length >= maxEntries) return;
    const entry: Mapping = {};
    const required = ["name", "host", "tables"].map((name) => `${list}[].${name}`);
    for (const key of Object.keys(this.values).filter((each) => each.startsWith(`${list}[].`)))
      if (required.includes(key) || (!portKeys.includes(key) && !key.endsWith("follows") && random.chance(15)))
        this.setKey({ [list]: [entry] }, key);
    if (list === "nodes" && file.publisher && random.chance(40)) entry.follows = file.publisher;
    file[list] = entries.toSpliced(random.below(entries.length + 1), 0, entry);
    this.releaseName(file, `${list}[].name`, entry.name);
  }

  private removeEntry(file: Mapping, list: string): void {
    const entries = listOf(file, list);
    if (entries.length > 0) entries.splice(this.random.below(entries.length), 1);
  }

  private swapValues(file: Mapping, keys: readonly string[]): void {
    const places = keys.flatMap((key) => placesOf(file, key)).filter((place) => place.get() !== undefined);
    const [first, second] = this.random.shuffle(places);
    if (first && second) swap(first, second);
  }

  /** Adds the keys that others require, and removes those that have lost their meaning. */
  private completeFile(file: Mapping): void {
    const freePort = () => {
      const used = portKeys.flatMap((key) => placesOf(file, key)).map((place) => place.get());
      return this.random.pick(
        this.surroundings.ports.filter((port) => ![...used, Number(file.port) + 1].includes(port)),
      );
    };
    const nodes = listOf(file, "nodes");
    const hasDirectPorts = nodes.some(({ directPort }) => directPort);
    for (const node of nodes) {
      if (file.publisher && node.name !== file.publisher && !node.follows) node.port ??= freePort();
      else if (hasDirectPorts) node.directPort ??= freePort();
      if (node.follows) delete node.port;
    }
    file.port ??= freePort();
    if (file.pooling) (file.pooling as Mapping).port ??= freePort();
    if (file.mode === "logical") file.schema ??= Object.keys(schemaFiles).slice(0, 1);
    if (file.mode !== "quorum") delete file.synchronous;
    // With `app` declared, the rename would be applied, and the client's table would be in another database.
    if (file.database === "renamed") this.releaseName(file, "roles[].name", "app");
    for (const list of lists) if (listOf(file, list).length === 0) delete file[list];
  }
}
