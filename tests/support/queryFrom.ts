import { Socket } from "node:net";
import pg from "pg";

// A program: `queryFrom.ts ADDRESS URL SQL` connects from that local address, and prints the first value, or the error.

const [localAddress, connectionString, text] = process.argv.slice(2) as [string, string, string];
const socket = new Socket();
const connect = socket.connect.bind(socket);
Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress }) });
const client = new pg.Client({ connectionString, stream: () => socket, connectionTimeoutMillis: 30_000 });
try {
  await client.connect();
  process.stdout.write(`${(await client.query({ text, rowMode: "array" })).rows[0]}`);
} catch (error) {
  process.stdout.write((error as Error).message);
} finally {
  await client.end();
}
