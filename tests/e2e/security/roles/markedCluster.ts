import { readFileSync } from "node:fs";
import pg from "pg";
import { expect } from "vitest";
import { checkOut } from "../../../support/checkOut.ts";
import type { StackConfig } from "../../../support/cluster.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { provideDebian } from "../../../support/newerDebian.ts";

/** The roles that own markers, each with its schema. `etl` may do nothing outside of its own. */
export const schemas = { app: "public", etl: "etl" } as const;
type Author = keyof typeof schemas;

export const versionsOr = (fallback: number): number[] =>
  process.env.TEST_POSTGRES?.split(",").map(Number) ?? [fallback];

export const readMarkers = (file: string, author: Author) =>
  readFileSync(new URL(file, import.meta.url), "utf8").replaceAll("OWN", schemas[author]);

/** A cluster whose database has the markers of markers.sql. With TEST_REVISION, that revision's code runs it. */
export class MarkedCluster {
  readonly cluster: TestCluster;
  private readonly urls = new Map<string, string>();
  private readonly seen = new Set<string>();
  private migrations = 0;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  static async start(postgres: number, config: StackConfig): Promise<MarkedCluster> {
    await provideDebian(postgres);
    const roles = [
      { name: "etl", access: "granted" },
      { name: "writer", access: "write" },
    ];
    const cluster = await TestCluster.create({ postgres, roles, ...config });
    if (process.env.TEST_REVISION) checkOut(cluster, process.env.TEST_REVISION);
    await cluster.start();
    const marked = new MarkedCluster(cluster);
    await marked.runAs("app", "create schema etl; grant all on schema etl to etl");
    for (const author of ["app", "etl"] as const) await marked.runAs(author, readMarkers("markers.sql", author));
    await marked.runAs(
      "app",
      "alter database app set search_path = public, etl, pg_catalog; alter role app set search_path = public, pg_catalog",
    );
    return marked;
  }

  async urlOf(role: string): Promise<string> {
    const options = role === "app" ? [] : ["--role", role];
    const url = this.urls.get(role) ?? (await this.cluster.run("url", ...options)).stdout.trim();
    this.urls.set(role, url);
    return url;
  }

  /** Runs the statements one by one, in a new session. */
  async runAs(role: string, ...statements: readonly string[]): Promise<void> {
    const client = new pg.Client({ connectionString: await this.urlOf(role) });
    await client.connect();
    await using _client = { [Symbol.asyncDispose]: () => client.end() };
    for (const statement of statements) await client.query(statement);
  }

  async migrate(): Promise<void> {
    const name = `new_${++this.migrations}`;
    for (const author of ["app", "etl"] as const)
      await this.runAs(author, ...readMarkers("migration.sql", author).replaceAll("NEW", name).split(";\n"));
  }

  /** Expects that no marker has run with another role's rights since the last call, and that the cluster has run those of `places`. */
  async expectOnlyOwnRights(...places: readonly string[]): Promise<void> {
    const logs = await Promise.all(
      this.cluster.plan.nodes.map(({ name }) => this.cluster.container(name).logTail(1e6)),
    );
    const lines = (logs.join("\n").match(/^.* LOG: +marker: .*/gm) ?? []).filter((line) => !this.seen.has(line));
    for (const line of lines) this.seen.add(line);
    const runs = [...new Set(lines.map((line) => line.replace(/.*marker: /, "")))];
    expect(runs.filter((run) => run.startsWith("FORBIDDEN"))).toEqual([]);
    const byCluster = runs.filter((run) => !/in a session of (app|etl)$/.test(run)).map((run) => run.split(" of ")[0]);
    expect(byCluster).toEqual(expect.arrayContaining([...places]));
  }

  /** Reads from the catalog that a superuser owns the cluster's functions and schemas, and which functions are SECURITY DEFINER. */
  async expectDefiners(node: string, database: string, names: readonly string[]): Promise<void> {
    const functions = await this.cluster.sql(
      node,
      `select proname as name, prosecdef as "isDefiner", proowner::regrole as owner, nspowner::regrole as "schemaOwner",
              proconfig as settings, has_function_privilege('app', p.oid, 'execute') as "isCallable"
         from pg_proc p join pg_namespace n on n.oid = pronamespace where nspname ~ '^postgres_cluster' order by 1`,
      database,
    );
    expect(functions.filter(({ owner, schemaOwner }) => owner !== "postgres" || schemaOwner !== "postgres")).toEqual(
      [],
    );
    const settings = expect.arrayContaining(["search_path=pg_catalog, pg_temp"]);
    expect(functions.filter(({ isDefiner }) => isDefiner)).toMatchObject(
      names.map((name) => ({ name, settings, isCallable: false })),
    );
  }
}
