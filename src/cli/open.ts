import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "../health/page/document.ts";
import { readSnapshot } from "../health/page/snapshot.ts";
import { renderErrorPage, renderStatusPage } from "../health/page/statusPage.ts";
import { readTop } from "../health/top/readTop.ts";
import { type TopSection, topSections } from "../health/top/sections.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { Connections } from "../postgres/connections.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStdout } from "../util/output.ts";
import { interruptibly } from "../util/signals.ts";
import { chooseNode } from "./chooseNode.ts";

export interface OpenOptions {
  readonly stack: string;
  /** By default a free one. */
  readonly port?: number;
}

/** Serves a page with the cluster's status and the last hour's metrics on 127.0.0.1, until Ctrl-C. Changes nothing. */
export async function open({ stack, port = 0 }: OpenOptions): Promise<number> {
  await prepare({ docker: "answers", cluster: stack });
  await loadRunningPlan(stack);
  return interruptibly(async (interrupted) => {
    await using connections = new Connections();
    const server = createServer((request, response) => {
      serve(request, response, () => buildPage(stack, connections)).catch((error) => response.destroy(error));
    });
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    writeStdout(`${address}  (Ctrl-C ends)\n`);
    openBrowser(address);
    await once(interrupted, "abort");
    server.close();
    server.closeAllConnections();
    // Ctrl-C is the normal way to end this command.
    return interrupted.reason === 130 ? 0 : interrupted.reason;
  });
}

async function buildPage(stack: string, connections: Connections): Promise<Page> {
  try {
    const plan = await loadRunningPlan(stack); // the stack file may have been edited
    const snapshot = await readSnapshot(plan, connections);
    return renderStatusPage(snapshot, snapshot.status.health === "down" ? [] : await readTopSections(plan));
  } catch (error) {
    return renderErrorPage(stack, (error as Error).message);
  }
}

/** An error is shown in place of the lists, so that the page still has the cluster's status. */
async function readTopSections(plan: ClusterPlan): Promise<TopSection[]> {
  try {
    return topSections(plan.stack, await readTop(plan, await chooseNode(plan, {}), 10));
  } catch (error) {
    return [{ title: "Statements, locks and tables", head: [], rows: [], note: (error as Error).message }];
  }
}

/** Accepts only local host names, as a defence against DNS rebinding. */
async function serve(request: IncomingMessage, response: ServerResponse, page: () => Promise<Page>): Promise<void> {
  const isLocal = /^(127\.0\.0\.1|localhost)(:\d+)?$/.test(request.headers.host ?? "");
  if (request.method !== "GET" || request.url !== "/" || !isLocal) {
    response.writeHead(isLocal ? 404 : 403).end();
    return;
  }
  const { text, policy } = await page();
  response.writeHead(200, {
    "Content-Type": "text/html; charset=utf-8",
    "Content-Security-Policy": `${policy}; frame-ancestors 'none'`,
    "Cache-Control": "no-store",
  });
  response.end(text);
}

/** Does nothing without a desktop; the address has been printed already. */
function openBrowser(address: string): void {
  const program = process.platform === "darwin" ? "open" : "xdg-open";
  if (program === "xdg-open" && !process.env.DISPLAY && !process.env.WAYLAND_DISPLAY) return;
  spawn(program, [address], { stdio: "ignore", detached: true })
    .on("error", () => {})
    .unref();
}
