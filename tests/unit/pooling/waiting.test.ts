import { expect, test } from "vitest";
import { examineQueues } from "../../../src/pooling/waiting.ts";

test("clients that have waited for long are named, and are no fault of the cluster's", () => {
  const shown = ["database user cl_waiting sv_active maxwait", "shop web 7 20 45", "crm crm 300 20 1", "(2 rows)", ""];
  expect(examineQueues({ "pool-a": shown.join("\n").replaceAll(" ", "\t"), "pool-b": "" })).toMatchObject([
    { ok: true, node: "pool-a", detail: expect.stringMatching(/web in shop .* 45 s: 7 in line, 20 connections/) },
  ]);
});
