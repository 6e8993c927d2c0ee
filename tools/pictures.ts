import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { projectDir } from "../src/util/project.ts";
import { startBrowser } from "../tests/support/browser.ts";

// `npm run pictures -- --stack NAME`: regenerates the README's pictures from a running cluster, and from the report of
// its last drill. Let `npm run load` run for ten minutes first, with `npm run drill` in the middle.

const { stack } = parseArgs({ options: { stack: { type: "string", default: "quorum" } } }).values;
const report = readFileSync(join(projectDir, `reports/drill-${stack}-kill.html`), "utf8");
const width = 1100;

await using browser = await startBrowser();
const { page } = await browser.newTab({ viewport: { width, height: 600 }, deviceScaleFactor: 1.5 });

/** Saves the page from its top to the end of the element `last`. */
async function screenshot(name: string, last: string): Promise<void> {
  const path = join(projectDir, "docs/images", name);
  const { y, height } = (await page.locator(last).boundingBox())!;
  await page.screenshot({ path, fullPage: true, clip: { x: 0, y: 0, width, height: y + height + 20 } });
  process.stderr.write(`${path}\n`);
}

await page.setContent(report);
await screenshot("drill.png", "main");

const command = [join(projectDir, "src/cli/main.ts"), "open", "--stack", stack];
const server = spawn(process.execPath, command, { stdio: ["ignore", "pipe", "inherit"] });
try {
  const [line] = await once(createInterface(server.stdout), "line", { signal: AbortSignal.timeout(60_000) });
  await page.goto(line.split(" ")[0]);
  await screenshot("status.png", "section:has(.time-line)");
} finally {
  server.kill("SIGINT");
}
