import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** As `METHOD path`: what the Engine answers, with its status unless that is 200. */
export type Answers = Readonly<Record<string, object | readonly [status: number, body: object]>>;

/** A mock Docker Engine on its own socket. It gives only the configured responses, and records each request. */
export class MockEngine implements AsyncDisposable {
  readonly folder = mkdtempSync(join(tmpdir(), "engine-"));
  readonly host = `unix://${this.folder}/docker.sock`;
  readonly asked: string[] = [];
  private readonly server: Server;

  private constructor(answers: Answers, otherwise: Answers[string]) {
    const own = { "GET /_ping": {}, "GET /version": { Version: "x", ApiVersion: "1.41" } };
    const all: Answers = { ...own, ...answers };
    this.server = createServer((request, response) => {
      const asked = `${request.method} ${request.url?.replace(/\?.*/, "")}`;
      this.asked.push(asked);
      const found = all[asked] ?? otherwise;
      const [status, body] = Array.isArray(found) ? found : [200, found];
      request.resume();
      response.writeHead(status, { "content-type": "application/json" });
      response.end(JSON.stringify(body));
    });
  }

  /** `otherwise`: the response to every other request. */
  static async start(
    answers: Answers,
    otherwise: Answers[string] = [404, { message: "No such object" }],
  ): Promise<MockEngine> {
    const engine = new MockEngine(answers, otherwise);
    engine.server.listen(join(engine.folder, "docker.sock"));
    await once(engine.server, "listening");
    return engine;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.server.closeAllConnections();
    this.server.close();
    rmSync(this.folder, { recursive: true });
  }
}
