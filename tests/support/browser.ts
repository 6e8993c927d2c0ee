import { join } from "node:path";
import { type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { buildImage } from "../../src/docker/buildImage.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { JobContainer } from "../../src/docker/job.ts";
import { until } from "../../src/util/until.ts";

const image = "postgres-cluster-browser";

export interface Browser extends AsyncDisposable {
  /** An empty tab. `errors` collects its uncaught exceptions and console errors, such as violations of the CSP. */
  newTab(options?: BrowserContextOptions): Promise<{ page: Page; errors: readonly string[] }>;
}

/** Starts Debian's Chromium in a container that reaches this machine's 127.0.0.1. */
export async function startBrowser(): Promise<Browser> {
  await buildImage(engineAt(), { name: image, build: { context: join(import.meta.dirname, "browser") } }, () => {});
  await using starting = new AsyncDisposableStack();
  const job = starting.use(await JobContainer.start({ stack: "pages", purpose: "browser", image, network: "host" }));
  const { errors: log } = await job.container.open([
    "chromium-headless-shell",
    "--no-sandbox",
    "--no-proxy-server",
    "--disable-dev-shm-usage",
    "--disable-gpu",
    "--hide-scrollbars",
    "--font-render-hinting=none",
    "--remote-debugging-port=0",
  ]);
  let logged = "";
  log.on("data", (text) => (logged += text));
  const address = await until(async () => /listening on (ws:\S+)\s/.exec(logged)?.[1], {
    timeout: 120_000,
    onTimeout: async () => new Error(`Chromium did not start: ${logged}`),
  });
  const browser = starting.use(await chromium.connectOverCDP(address));
  const resources = starting.move();
  return {
    async newTab(options) {
      const page = await browser.newPage(options);
      const errors: string[] = [];
      page.setDefaultTimeout(120_000);
      page.on("pageerror", ({ message }) => errors.push(message));
      page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
      return { page, errors };
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
