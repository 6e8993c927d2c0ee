import type { Client } from "pg";
import { type ExtensionConfigTable, extensionConfigTablesQuery } from "../../replication/catalogQueries.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { asSuperuser, importerRole, revokeFromImporterSql, type Target } from "./target.ts";

/** The dump of the extensions' configuration tables (`pg_extension_config_dump`). */
export const configDumpFile = "/tmp/configured";

/**
 * Dumps the configuration tables as INSERT statements, since another version of an extension may order its columns differently,
 * or already have a row. `snapshot`: of the source; by default the current state. Returns whether there are such tables.
 */
export async function dumpConfigTables(tools: ClientTools, snapshot?: string): Promise<boolean> {
  const tables = await tools.rows<ExtensionConfigTable>("source", extensionConfigTablesQuery);
  const options = [...tables.map(({ name }) => `--table=${name}`), ...(snapshot ? [`--snapshot=${snapshot}`] : [])];
  const dump = `pg_dump -d service=source --data-only --column-inserts --on-conflict-do-nothing -Fc -f ${configDumpFile} "$@"`;
  if (tables.length > 0) await tools.run(dump, ...options);
  return tables.length > 0;
}

/** Lets the importer role write to the configuration tables. A superuser owns them, and imported data must not be loaded as one. */
export async function grantConfigTables(target: Target): Promise<void> {
  await asSuperuser(target, async (client) => {
    const { rows } = await client.query<ExtensionConfigTable>(extensionConfigTablesQuery);
    for (const { name, isSequence } of rows)
      await client.query(
        `grant ${isSequence ? "select, update on sequence" : "select, insert on table"} ${name} to ${importerRole}`,
      );
    for (const schema of new Set(rows.map(({ schema }) => schema)))
      await client.query(`grant usage on schema ${schema} to ${importerRole}`);
  });
}

/** Deletes the imported rows from the configuration tables, and revokes the importer role's privileges. */
export async function resetConfigTables(client: Client): Promise<void> {
  const { rows } = await client.query<ExtensionConfigTable>(extensionConfigTablesQuery);
  for (const { name, condition } of rows.filter(({ isSequence }) => !isSequence).reverse())
    await client.query(`delete from ${name} ${condition}`);
  await client.query(revokeFromImporterSql);
}

export async function restoreConfigTables(tools: ClientTools): Promise<void> {
  await tools.run(`[ ! -e ${configDumpFile} ] || pg_restore -d service=target --exit-on-error ${configDumpFile}`);
}
