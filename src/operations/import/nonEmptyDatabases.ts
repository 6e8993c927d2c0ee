import type { ClientTools } from "../../replication/clientTools.ts";
import type { Conninfo } from "../../replication/conninfo.ts";

/** The user-created tables, views, sequences and functions of a database. */
const userObjectsQuery = `select from (select tableoid, oid from pg_class where relkind in ('r', 'p', 'v', 'm', 'f', 'S') union all select tableoid, oid from pg_proc) things
  where oid >= 16384 and not exists (select from pg_depend where classid = things.tableoid and objid = things.oid and deptype = 'e')`;

/** The databases with user-created objects. `postgres` is included, since many applications use it, and is listed last. */
export async function listNonEmptyDatabases(tools: ClientTools, server: Conninfo): Promise<string[]> {
  await tools.define("source", { ...server, dbname: "template1" });
  const all = await tools.values(
    "source",
    "select datname as name from pg_database where datallowconn and not datistemplate order by datname = 'postgres', 1",
  );
  const nonEmpty: string[] = [];
  for (const name of all) {
    await tools.define("source", { ...server, dbname: name });
    if ((await tools.text("source", `select exists (${userObjectsQuery})`)) === "t") nonEmpty.push(name);
  }
  return nonEmpty;
}
