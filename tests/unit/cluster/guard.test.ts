import { describe, expect, test } from "vitest";
import { type Guard, pass, refuse, refuseIfThrows, runGuards, unknown } from "../../../src/cluster/guard.ts";
import { HostUnreachable } from "../../../src/docker/container.ts";
import { Unreadable, UserError } from "../../../src/util/userError.ts";

const context = { plan: { stack: "shop" } };
const failWith = (error: Error) => () => {
  throw error;
};

describe.each([false, true])("concurrently: %s", (concurrently) => {
  const run = (...checks: Guard<typeof context>["check"][]) =>
    runGuards(
      checks.map((check) => ({ subject: "the disk", check })),
      context,
      { concurrently },
    );

  test("guards that pass leave only their warnings", async () => {
    expect(
      await run(
        () => pass(["a"]),
        () => pass(["b"]),
      ),
    ).toEqual({ warnings: ["a", "b"] });
  });

  test("the first objection in the list counts", async () => {
    const { objection } = await run(
      () => refuseIfThrows(failWith(new UserError("first"))),
      () => refuse("second"),
    );
    expect(objection).toMatchObject({ result: "refuse", text: "first" });
  });

  const status = "`npm run status -- --stack shop`";
  test.each([
    ["an unknown result", () => unknown("no answer", "mount it"), "mount it"],
    ["a failed reading", failWith(new Unreadable("no answer", "mount it")), "mount it"],
    ["a bug", failWith(new TypeError("no answer")), status],
    ["a rejection", () => Promise.reject(new UserError("no answer")), status],
    ["a silent host", () => refuseIfThrows(failWith(new HostUnreachable("pg-1", "no answer"))), status],
  ])("%s does not pass, and comes with a remedy", async (_, check, remedy) => {
    const { objection } = await run(check, () => pass());
    expect(objection).toMatchObject({
      result: "unknown",
      text: expect.stringMatching(/^Cannot check the disk: .*no answer/),
    });
    expect(objection!.text).toContain(`What to do: ${remedy}`);
  });
});
