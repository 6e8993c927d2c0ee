import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

const address = "172.17.0.1"; // Docker's default bridge

type Objects = Map<string, { readonly body: Buffer; readonly at: Date }>;

/** As much of S3 as pgBackRest needs for a small database, in memory, with a delay for each request. It checks no signature. */
export async function startSlowBucket(resources: AsyncDisposableStack, latencyMs: number) {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=s3 -addext subjectAltName=IP:${address} -keyout -`;
  const pem = execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" });
  const objects: Objects = new Map();
  const server = createServer({ key: pem, cert: pem, keepAliveTimeout: 600_000 }, (request, response) =>
    Promise.all([buffer(request), delay(latencyMs)]).then(
      ([body]) => respond(objects, request, body, response),
      (error) => response.destroy(error),
    ),
  );
  await once(server.listen(0, address), "listening");
  resources.defer(() => server.close().closeAllConnections());
  const endpoint = `${address}:${(server.address() as AddressInfo).port}`;
  const ca = pem.slice(pem.indexOf("-----BEGIN CERTIFICATE"));
  return { objects, s3: { bucket: "backups", endpoint, accessKey: "any", ca } };
}

function respond(objects: Objects, { method, url, headers }: IncomingMessage, body: Buffer, response: ServerResponse) {
  const { pathname, searchParams } = new URL(url!, "https://bucket");
  const key = decodeURIComponent(pathname).replace(/^\/backups\/?/, "");
  if (searchParams.has("list-type")) return response.end(list(objects, searchParams.get("prefix") ?? ""));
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

function list(objects: Objects, prefix: string): string {
  const folders = new Set<string>();
  const entries: string[] = [];
  for (const [key, { body, at }] of objects) {
    if (!key.startsWith(prefix)) continue;
    const slash = key.indexOf("/", prefix.length);
    if (slash >= 0) folders.add(key.slice(0, slash + 1));
    else
      entries.push(
        `<Contents><Key>${key}</Key><LastModified>${at.toISOString()}</LastModified><Size>${body.length}</Size></Contents>`,
      );
  }
  for (const folder of folders) entries.push(`<CommonPrefixes><Prefix>${folder}</Prefix></CommonPrefixes>`);
  return `<ListBucketResult><IsTruncated>false</IsTruncated>${entries.join("")}</ListBucketResult>`;
}
