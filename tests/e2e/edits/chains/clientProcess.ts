import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import pg from "pg";
import type { ClientOptions, ClientReport } from "./client.ts";

// See client.ts. Prints one line when it is connected, and its report when its standard input ends.

const { host, password, writeTo, idle }: ClientOptions = JSON.parse(process.argv[2]!);
const report: ClientReport = { acknowledged: [], closed: {} };

async function connect(port: number, onError: (error: Error) => void): Promise<pg.Client> {
  // An edit may replace the CA.
  const ssl = { rejectUnauthorized: false };
  const client = new pg.Client({ host, port, user: "app", password, ssl, connectionTimeoutMillis: 10_000 });
  await client.on("error", onError).connect();
  return client;
}

const noteClosed = (endpoint: string) => (error: Error) => {
  report.closed[endpoint] ??= error.message;
};

async function insert(client: pg.Client): Promise<void> {
  const id = randomUUID();
  // After a swap of ports, this one may lead to a subscriber, which would accept the row.
  const statement = "insert into written (id) select $1 where not exists (select from pg_subscription)";
  if ((await client.query(statement, [id])).rowCount !== 1) throw new Error("this server is a subscriber");
  report.acknowledged.push(id);
}

for (const [endpoint, port] of Object.entries(idle)) await connect(port, noteClosed(endpoint));
let writer: pg.Client | undefined = await connect(writeTo[0]!, noteClosed("port"));
await insert(writer);
process.stdout.write("connected\n");
process.stdin.resume().on("end", () => process.stdout.write(`${JSON.stringify(report)}\n`, () => process.exit()));

for (let turn = 0; ; turn++) {
  try {
    writer ??= await connect(writeTo[turn % writeTo.length]!, noteClosed("port"));
    await insert(writer);
  } catch (error) {
    noteClosed("port")(error as Error);
    writer?.connection.stream.destroy();
    writer = undefined;
  }
  await delay(writer ? 50 : 200);
}
