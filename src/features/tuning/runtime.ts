import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";

/** Creates pg_stat_statements in the database `postgres`. Its view covers all databases, so users' own stay unchanged. */
export const tuning: RuntimeFeature = {
  async reconcile({ plan, withClient }, repair) {
    if (!plan.tuning) return;
    await withClient(async (client) => {
      const { rowCount } = await client.query("select from pg_extension where extname = 'pg_stat_statements'");
      if (rowCount !== 0) return;
      await repair("create the extension pg_stat_statements in postgres", () =>
        client.query("create extension pg_stat_statements schema public"),
      );
    });
  },
};
