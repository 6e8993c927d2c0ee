import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { comment } from "../../../src/cli/comment.ts";
import { commentMark } from "../../../src/plan/changes/review.ts";

/** A mock of the parts of both APIs that `comment` uses, as their references describe them. */
let comments: { id: number; body: string; user: { type: string } }[] = [];
const server = createServer(async (request, response) => {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk);
  const { pathname, searchParams } = new URL(request.url!, "http://localhost");
  const route = `${request.method} ${pathname}`;
  const body = chunks.length > 0 ? JSON.parse(Buffer.concat(chunks).toString()).body : "";
  const respond = (status: number, value: unknown) => {
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(value));
  };
  const page = Number(searchParams.get("page"));
  if (route === "GET /repos/o/r/pulls") respond(200, searchParams.get("head") === "me:edit" ? [{ number: 7 }] : []);
  else if (/^GET .*\/(issues|merge_requests)\/7\/(comments|notes)$/.test(route))
    respond(200, comments.slice(100 * (page - 1), 100 * page));
  else if (/^POST .*\/(issues|merge_requests)\/7\/(comments|notes)$/.test(route))
    respond(201, comments[comments.push({ id: comments.length + 1, body, user: { type: "Bot" } }) - 1]);
  else if (/^(PATCH \/repos\/o\/r\/issues\/comments|PUT \/projects\/3\/merge_requests\/7\/notes)\/\d+$/.test(route)) {
    comments = comments.map((each) => (each.id === Number(pathname.split("/").at(-1)) ? { ...each, body } : each));
    respond(200, {});
  } else respond(404, { message: "Not Found" });
});

let folder = "";
let api = "";
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "postgres-cluster-comment-"));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  api = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterEach(async () => {
  rmSync(folder, { recursive: true });
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
});

const post = (text: string, env: NodeJS.ProcessEnv, head?: string) => {
  const file = join(folder, "preview.md");
  writeFileSync(file, text);
  return comment({ file, ...(head && { head }) }, env);
};

test.each(["GitHub", "GitLab"])("%s: one comment, which later previews update", async (forge) => {
  const env =
    forge === "GitHub"
      ? { GITHUB_API_URL: api, GITHUB_REPOSITORY: "o/r", GITHUB_TOKEN: "t" }
      : { GITLAB_CI: "true", CI_API_V4_URL: api, CI_PROJECT_ID: "3", CI_MERGE_REQUEST_IID: "7", GITLAB_TOKEN: "t" };
  const others = Array.from({ length: 120 }, (_, index) => ({ id: index + 1, body: "Nice.", user: { type: "User" } }));
  comments = [...others, { id: 121, body: `${commentMark} quoted`, user: { type: "User" } }].slice(
    0,
    forge === "GitHub" ? 121 : 120,
  );
  const before = comments.length;
  await post(`${commentMark}\nfirst`, env, "me:edit");
  await post(`${commentMark}\nsecond`, env, "me:edit");
  expect(comments.slice(before).map(({ body }) => body)).toEqual([`${commentMark}\nsecond`]);
});

test("each topic has its own comment", async () => {
  const env = { GITHUB_API_URL: api, GITHUB_REPOSITORY: "o/r", GITHUB_TOKEN: "t" };
  comments = [];
  await post("preview", env, "me:edit");
  const file = join(folder, "migration.md");
  for (const text of ["first", `${commentMark}\nsecond`]) {
    writeFileSync(file, text);
    await comment({ file, head: "me:edit", topic: "migration" }, env);
  }
  await post("next preview", env, "me:edit");
  expect(comments.map(({ body }) => body.split("\n").at(-1))).toEqual(["next preview", "second"]);
});

test("a pull request that was closed meanwhile is not an error, but a failed request is", async () => {
  const env = { GITHUB_API_URL: api, GITHUB_REPOSITORY: "o/r", GITHUB_TOKEN: "t" };
  expect(await post("text", env, "me:gone")).toBe(0);
  await expect(post("text", { ...env, GITHUB_REPOSITORY: "o/other" }, "me:edit")).rejects.toThrow(/404 .*Not Found/);
});
