import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

import type { Hosts } from "./hosts.ts";

const defaultBridge = "172.17.0.1";

type Objects = Map<string, { readonly body: Buffer; readonly at: Date }>;

/** As much of S3 as pgBackRest needs for a small database, in memory, with a delay for each request. It checks the access key, but no signature. */
export async function startBucket(resources: AsyncDisposableStack, { latencyMs = 0, address = defaultBridge } = {}) {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=s3 -addext subjectAltName=IP:${address} -keyout -`;
  const pem = execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" });
  const objects: Objects = new Map();
  const state = { isFull: false };
  const findRefusal = ({ method, headers }: IncomingMessage) =>
    headers.authorization?.includes("Credential=any/")
      ? state.isFull && method === "PUT" && "QuotaExceeded"
      : "InvalidAccessKeyId";
  const server = createServer({ key: pem, cert: pem, keepAliveTimeout: 600_000 }, (request, response) =>
    Promise.all([buffer(request), delay(latencyMs)]).then(
      ([body]) => {
        const code = findRefusal(request);
        return code
          ? response.writeHead(403).end(`<Error><Code>${code}</Code></Error>`)
          : respond(objects, request, body, response);
      },
      (error) => response.destroy(error),
    ),
  );
  await once(server.listen(0, address), "listening");
  resources.defer(() => server.close().closeAllConnections());
  const endpoint = `${address}:${(server.address() as AddressInfo).port}`;
  const ca = pem.slice(pem.indexOf("-----BEGIN CERTIFICATE"));
  return { objects, state, server, s3: { bucket: "backups", endpoint, accessKey: "any", ca } };
}

/** A bucket in the network of simulated hosts. Returns the value of `backups.s3`. */
export async function startBucketOutside(resources: AsyncDisposableStack, hosts: Hosts): Promise<object> {
  const [command, ...args] = [...hosts.fromOutside, process.execPath, import.meta.filename, hosts.address(250)];
  const child = resources.use(spawn(command!, args, { stdio: ["pipe", "pipe", "inherit"] }));
  return JSON.parse((await once(child.stdout, "data"))[0]);
}

function respond(objects: Objects, { method, url, headers }: IncomingMessage, body: Buffer, response: ServerResponse) {
  const { pathname, searchParams } = new URL(url!, "https://bucket");
  const key = decodeURIComponent(pathname).replace(/^\/backups\/?/, "");
  if (searchParams.has("list-type"))
    return response.end(list(objects, searchParams.get("prefix") ?? "", searchParams.has("delimiter")));
  if (method === "PUT") objects.set(key, { body, at: new Date() });
  else if (method === "DELETE") objects.delete(key);
  else if (method === "POST") for (const [, each] of `${body}`.matchAll(/<Key>(.*?)</g)) objects.delete(each!);
  if (method !== "GET" && method !== "HEAD") return response.end();
  const object = objects.get(key);
  if (!object) return response.writeHead(404, { "Content-Length": 0 }).end();
  const [, first = 0, last = Number.POSITIVE_INFINITY] = /(\d+)-(\d+)?/.exec(headers.range ?? "") ?? [];
  const part = object.body.subarray(Number(first), Number(last) + 1);
  return response.writeHead(200, { "Content-Length": part.length, "Last-Modified": object.at.toUTCString() }).end(part);
}

function list(objects: Objects, prefix: string, hasFolders: boolean): string {
  const folders = new Set<string>();
  const entries: string[] = [];
  for (const [key, { body, at }] of objects) {
    if (!key.startsWith(prefix)) continue;
    const slash = key.indexOf("/", prefix.length);
    if (hasFolders && slash >= 0) folders.add(key.slice(0, slash + 1));
    else
      entries.push(
        `<Contents><Key>${key}</Key><LastModified>${at.toISOString()}</LastModified><Size>${body.length}</Size></Contents>`,
      );
  }
  for (const folder of folders) entries.push(`<CommonPrefixes><Prefix>${folder}</Prefix></CommonPrefixes>`);
  return `<ListBucketResult><IsTruncated>false</IsTruncated>${entries.join("")}</ListBucketResult>`;
}

if (process.argv[1] === import.meta.filename) {
  await using resources = new AsyncDisposableStack();
  process.stdout.write(JSON.stringify((await startBucket(resources, { address: process.argv[2]! })).s3));
  await buffer(process.stdin);
}
