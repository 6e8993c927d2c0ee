import { readFileSync } from "node:fs";
import { markOf } from "../plan/changes/review.ts";
import { writeStderr } from "../util/output.ts";
import { UserError } from "../util/userError.ts";

export interface CommentOptions {
  /** The output of `preview --markdown` or `copy --try --markdown`. */
  readonly file: string;
  readonly topic?: string;
  /** GitHub: the pull request's source branch, as `owner:branch`. */
  readonly head?: string;
}

/** The comments API of GitHub or GitLab, which differ in little more than their URLs. */
interface Forge {
  readonly comments: string;
  readonly comment: (id: number) => string;
  readonly update: "PATCH" | "PUT";
  readonly headers: Readonly<Record<string, string>>;
}

/** Posts a report on its pull request, or updates the comment of an earlier run. The CI job's environment names the repository. */
export async function comment({ file, head, topic = "preview" }: CommentOptions, env = process.env): Promise<number> {
  // The file may come from a fork, so its own markers are removed: it must not choose which comment is replaced.
  const mark = markOf(topic);
  const body = `${mark}\n${readFileSync(file, "utf8").replaceAll(mark, "").trim()}`;
  const forge = env.GITLAB_CI ? gitlab(env) : await github(env, head);
  if (forge === undefined) {
    writeStderr(`${head} has no open pull request any more.\n`);
    return 0;
  }
  const existingId = await findOwnComment(forge, mark);
  const [method, url] = existingId ? [forge.update, forge.comment(existingId)] : ["POST", forge.comments];
  await callApi(forge.headers, method, url, { body });
  writeStderr(`The comment was ${existingId ? "updated" : "created"}.\n`);
  return 0;
}

function required(env: NodeJS.ProcessEnv, name: string): string {
  const value = env[name];
  if (!value) throw new UserError(`${name} is not set: this command runs in a job of GitHub Actions or GitLab CI.`);
  return value;
}

function gitlab(env: NodeJS.ProcessEnv): Forge {
  const [api, project, request] = ["CI_API_V4_URL", "CI_PROJECT_ID", "CI_MERGE_REQUEST_IID"].map((name) =>
    required(env, name),
  );
  const comments = `${api}/projects/${project}/merge_requests/${request}/notes`;
  const headers = { "private-token": required(env, "GITLAB_TOKEN") };
  return { comments, comment: (id) => `${comments}/${id}`, update: "PUT", headers };
}

async function github(env: NodeJS.ProcessEnv, head: string | undefined): Promise<Forge | undefined> {
  if (head === undefined) throw new UserError("Which pull request? Give --head OWNER:BRANCH.");
  const repository = `${required(env, "GITHUB_API_URL")}/repos/${required(env, "GITHUB_REPOSITORY")}`;
  const headers = { authorization: `Bearer ${required(env, "GITHUB_TOKEN")}`, accept: "application/vnd.github+json" };
  const [request] = await callApi(headers, "GET", `${repository}/pulls?state=open&head=${encodeURIComponent(head)}`);
  if (request === undefined) return undefined;
  return {
    comments: `${repository}/issues/${request.number}/comments`,
    comment: (id) => `${repository}/issues/comments/${id}`,
    update: "PATCH",
    headers,
  };
}

/** Returns the ID of the comment that an earlier run has posted. */
async function findOwnComment({ comments, headers }: Forge, mark: string): Promise<number | undefined> {
  for (let page = 1; ; page++) {
    const batch = await callApi(headers, "GET", `${comments}?per_page=100&page=${page}`);
    // A person may quote the marker, so the author must be a bot. GitLab's tokens can belong to persons too, so any author counts.
    const own = batch.find(({ body, user }) => body.startsWith(mark) && (user?.type ?? "Bot") === "Bot");
    if (own || batch.length < 100) return own?.id;
  }
}

interface ApiItem {
  readonly id: number;
  readonly number: number;
  readonly body: string;
  readonly user?: { readonly type: string };
}

async function callApi(headers: Forge["headers"], method: string, url: string, body?: object): Promise<ApiItem[]> {
  const response = await fetch(url, {
    method,
    headers: { ...headers, ...(body && { "content-type": "application/json" }) },
    ...(body && { body: JSON.stringify(body) }),
    signal: AbortSignal.timeout(30_000),
  });
  if (!response.ok) throw new UserError(`${method} ${url}: ${response.status} ${await response.text()}`);
  return response.json() as Promise<ApiItem[]>;
}
