import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { BrowserContextOptions } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { renderErrorPage, renderStatusPage } from "../../../src/health/page/statusPage.ts";
import { drillPage } from "../../../src/operations/drill/reportPage.ts";
import { projectDir } from "../../../src/util/project.ts";
import { type Browser, startBrowser } from "../../support/browser.ts";
import { pack } from "../../support/pack.ts";
import { exampleDrill, exampleSnapshot, now, withStoppedStandby } from "../../support/pageExamples.ts";

// The pages in Chromium, with example data. e2e/tuning opens the status page of a running cluster.

let browser: Browser;
beforeAll(async () => {
  browser = await startBrowser();
});
afterAll(() => browser?.[Symbol.asyncDispose]());

const eventually = { timeout: 60_000 };
const healthy = renderStatusPage(exampleSnapshot("quorum")).text;
const degraded = renderStatusPage(withStoppedStandby(exampleSnapshot("quorum"))).text;

/** Axes are drawn on a canvas, so their labels are not in the DOM. */
const recordAxes = `{
  window.axisLabels = {};
  const { prototype } = CanvasRenderingContext2D, { fillText } = prototype;
  prototype.fillText = function (text, ...rest) { axisLabels[text] = this.fillStyle; fillText.call(this, text, ...rest); };
}`;

/** Opens a page, with a clock that the test can advance. The server responds with `served.text`, or not at all. */
async function open(text: string, options: BrowserContextOptions = {}) {
  const served: { text: string | undefined } = { text };
  const server = createServer((_, response) => served.text && response.end(served.text)).listen(0, "127.0.0.1");
  const stop = () => server.close().closeAllConnections();
  onTestFinished(stop);
  await once(server, "listening");
  const { page, errors } = await browser.newTab(options);
  onTestFinished(() => page.close());
  await page.addInitScript(recordAxes);
  await page.clock.install();
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  return { page, errors, served, stop, box: async (selector: string) => (await page.locator(selector).boundingBox())! };
}

describe.each([
  [1200, "light", "#5a6572"],
  [360, "dark", "#9ba7b4"],
] as const)("%i pixels wide, in %s mode", (width, colorScheme, axisColour) => {
  const options = { viewport: { width, height: 800 }, colorScheme, timezoneId: "Asia/Kolkata" };
  const inAxisColour = (...labels: string[]) => Object.fromEntries(labels.map((label) => [label, axisColour]));

  test.each(["quorum", "three-hosts", "two-sites", "logical"])("the status page of %s", async (stack) => {
    const snapshot = exampleSnapshot(stack);
    const { page, errors, box } = await open(renderStatusPage(snapshot).text, options);
    expect(await page.textContent(".primary")).toMatch(/pg-1\s+(primary|publisher)/);
    for (const [index, { to }] of snapshot.links.entries()) {
      const [head, node] = [await box(`path.head >> nth=${index}`), await box(`#node-${to}`)];
      expect(head.x + head.width).toBeCloseTo(node.x, 0);
      expect(head.y + head.height / 2).toBeCloseTo(node.y + node.height / 2, 0);
    }
    expect(await page.evaluate("axisLabels")).toMatchObject(inAxisColour("09:50", "300/s", "3 kB", "50 %"));
    const labels = await page.locator("time-chart").first().locator(".label").allInnerTexts();
    expect(labels).toEqual(["pg-1 promoted", "backup"]);
    expect(await page.locator(".time-line .band.good").count()).toBe(snapshot.plan.scopes.length);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
    expect(errors).toEqual([]);
  });

  test("the root cause is above the cluster, with one remedy", async () => {
    const { page, box } = await open(degraded, options);
    expect(await page.textContent(".cause")).toMatch(/has exited.*docker start pg-2.*Consequences.*does not stream/s);
    expect(await page.textContent("main")).not.toContain("clone the node");
    expect((await box(".cause")).y).toBeLessThan((await box("path.line.bad")).y);
  });

  test("a drill's report has axes, and marks the gap in writes", async () => {
    const { page, errors, box } = await open(drillPage(exampleDrill), options);
    expect(await page.textContent("h1")).toBe("Drill: the primary is killed passed");
    expect(await page.evaluate("axisLabels")).toMatchObject(inAxisColour("10 s", "400/s"));
    expect((await box(".band")).width / (await box(".u-over")).width).toBeCloseTo(0.6 / 11);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
    expect(errors).toEqual([]);
  });
});

test("the page follows the cluster, and is unknown while it gets no status", async () => {
  const { page, served, errors } = await open(healthy);
  for (const [text, health] of [
    [degraded, "degraded"],
    [renderErrorPage("quorum", "Docker is not running").text, "unknown"],
    [healthy, "healthy"],
    ["another program on that port", "unknown"],
    [healthy, "healthy"],
  ]) {
    served.text = text;
    await page.clock.fastForward(10_000);
    await expect.poll(() => page.textContent("#health"), eventually).toBe(health);
  }
  expect(await page.locator("canvas").count()).toBe(5);
  expect(errors).toEqual([]);
});

test("a refresh keeps the scroll position", async () => {
  const { page, served } = await open(healthy, { viewport: { width: 360, height: 600 } });
  const position = await page.evaluate("scrollTo(0, document.body.scrollHeight), scrollY");
  served.text = renderStatusPage({ ...exampleSnapshot("quorum"), at: now + 10_000 }).text;
  await page.clock.fastForward(10_000);
  await page.getByText("as of 10:00:10").waitFor();
  expect(await page.evaluate("scrollY")).toBe(position);
});

test.each(["hangs", "has ended"])("the page does not stay healthy when its server %s", async (fault) => {
  const { page, served, stop } = await open(healthy);
  served.text = undefined;
  if (fault === "has ended") stop();
  await page.clock.fastForward(fault === "hangs" ? 41_000 : 10_000);
  await expect.poll(() => page.title(), eventually).toBe("quorum: unknown");
  expect(await page.textContent("main")).not.toMatch(/healthy|Clients can/);
});

test("a script that is not the page's own does not run", async () => {
  const { page, errors } = await open(healthy.replace("<main>", "<main><script>document.title = 1</script>"));
  expect(await page.title()).toBe("quorum: healthy");
  expect(errors).toEqual([expect.stringContaining("Content Security Policy")]);
});

test("the packed package renders the same page, with its scripts and styles", async () => {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-packed-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  execFileSync("tar", ["-xf", await pack(folder), "-C", folder]);
  symlinkSync(join(projectDir, "node_modules"), join(folder, "node_modules"));
  const script = `const { renderStatusPage } = await import("./package/dist/src/health/page/statusPage.js");
    process.stdout.write(renderStatusPage(JSON.parse(fs.readFileSync(0))).text);`;
  const input = JSON.stringify(exampleSnapshot("quorum"));
  expect(execFileSync(process.execPath, ["--eval", script], { cwd: folder, input, encoding: "utf8" })).toBe(healthy);
});
