import pg from "pg";
import { maskingRole } from "../../features/copies/masks.ts";
import { copiedSettings } from "../../features/copies/serverOptions.ts";
import type { Server } from "../../postgres/server.ts";

const userRoles = `(select * from pg_roles where rolname !~ '^pg_' and rolname not in ('postgres', '${maskingRole}'))`;

/** No role gets a password, or a right that reaches the server's files: a migration must fail on the privileges that it lacks, only. */
const statementQueries = [
  `select concat_ws(' ', format('create role %I', rolname), case when rolcanlogin then 'login' end,
       case when not rolinherit then 'noinherit' end, case when rolcreatedb then 'createdb' end,
       case when rolcreaterole then 'createrole' end, case when rolbypassrls then 'bypassrls' end)
     from ${userRoles} roles`,
  `select format('grant %s to %s with admin %s, inherit %s, set %s', roleid::regrole, member::regrole,
       bool_or(admin_option)::text, bool_or(inherit_option)::text, bool_or(set_option)::text)
     from pg_auth_members where member in (select oid from ${userRoles} roles)
      and (roleid in (select oid from ${userRoles} roles) or roleid::regrole::text in ('pg_read_all_data', 'pg_write_all_data'))
    group by roleid, member`,
  `select format('create database %1$I owner %1$I template template0 encoding %L lc_collate %L lc_ctype %L locale_provider %s',
       datname, pg_encoding_to_char(encoding), datcollate, datctype,
       case datlocprovider when 'i' then format('icu icu_locale %L', datlocale) || coalesce(' icu_rules ' || quote_literal(daticurules), '')
         when 'b' then format('builtin builtin_locale %L', datlocale) else 'libc' end)
     from pg_database where datname = current_database()`,
];

/** More specific settings come later. */
const settingsQuery = `select nullif(setrole, 0)::regrole::text as role, split_part(setting, '=', 1) as name,
    substr(setting, strpos(setting, '=') + 1) as value
  from pg_db_role_setting, unnest(setconfig) setting
 where setdatabase in (0, (select oid from pg_database where datname = current_database()))
   and (setrole = 0 or setrole in (select oid from ${userRoles} roles))
 order by setdatabase`;

/** Creates production's roles and the empty database on the new server. */
export async function copyGlobals(source: Server, target: Server, database: string): Promise<void> {
  for (const query of statementQueries)
    for (const statement of await source.values(query, database)) await target.rows(statement);
  const quoted = pg.escapeIdentifier(database);
  for (const { role, name, value } of await source.rows(settingsQuery, database)) {
    if (!copiedSettings.test(name) || name === "shared_preload_libraries") continue;
    // Unlike a literal, `from current` keeps a list such as a search_path a list.
    await target.rows(`select set_config(${pg.escapeLiteral(name)}, ${pg.escapeLiteral(value)}, false);
      alter ${role ? `role ${role} in ` : ""}database ${quoted} set ${name} from current; reset ${name}`);
  }
}
