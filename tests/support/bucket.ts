import { hash } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { createCertificate, defaultBridge } from "./s3Server.ts";

type Objects = Map<string, { readonly body: Buffer; readonly at: Date }>;

/**
 * A stand-in for what the real servers of s3Server.ts cannot show: latency, a huge number of objects, and AWS's refusal of an upload
 * without a checksum into a locked bucket. It has as much of S3 as pgBackRest needs for a small database, and checks no key.
 */
export async function startBucket(resources: AsyncDisposableStack, { latencyMs = 0 } = {}) {
  const certificate = createCertificate(defaultBridge);
  const objects: Objects = new Map();
  const server = createServer({ ...certificate, keepAliveTimeout: 600_000 }, (request, response) =>
    Promise.all([buffer(request), delay(latencyMs)]).then(
      ([body]) =>
        request.method === "PUT" && request.headers["content-md5"] !== hash("md5", body, "base64")
          ? response.writeHead(400).end("<Error><Code>InvalidRequest</Code></Error>")
          : respond(objects, request, body, response),
      (error) => response.destroy(error),
    ),
  );
  await once(server.listen(0, defaultBridge), "listening");
  resources.defer(() => server.close().closeAllConnections());
  const endpoint = `${defaultBridge}:${(server.address() as AddressInfo).port}`;
  return { objects, server, s3: { bucket: "backups", endpoint, accessKey: "any", ca: certificate.cert } };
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
