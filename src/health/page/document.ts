import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { type Content, Html, html } from "./html.ts";

/** A page that contains its scripts and styles, so that it needs no network and also works as a file. */
export interface Page {
  readonly text: string;
  /** The Content Security Policy, also set in the page. It allows only those scripts and styles, by their hashes. */
  readonly policy: string;
}

/** Browsers hash a script after they have normalised its line endings. */
const read = (file: string): string =>
  readFileSync(createRequire(import.meta.url).resolve(file), "utf8").replaceAll("\r\n", "\n");
const hashOf = (source: string): string => `'sha256-${hash("sha256", source, "base64")}'`;

/** A `live` page keeps fetching its own address, and replaces its content. */
export function renderDocument(title: string, content: Content, { live = false } = {}): Page {
  const style = ["uplot/dist/uPlot.min.css", "./browser/page.css", "./browser/diagram.css"].map(read).join("");
  const library = read("uplot/dist/uPlot.iife.min.js");
  const names = live ? ["refresh", "timeChart", "clusterDiagram"] : ["timeChart"];
  const modules = names.map((name) => read(`./browser/${name}.js`));
  const policy = [
    "default-src 'none'",
    `script-src ${[library, ...modules].map(hashOf).join(" ")}`,
    `style-src ${hashOf(style)}`,
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    ...(live ? ["connect-src 'self'"] : []),
  ].join("; ");
  const page = html`<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
${live && html`<noscript><meta http-equiv="refresh" content="10"></noscript>`}
<link rel="icon" href="data:,"><title>${title}</title>
<style>${new Html(style)}</style>
<script>${new Html(library)}</script>
${modules.map((source) => html`<script type="module">${new Html(source)}</script>`)}
</head><body><main>${content}</main></body></html>
`;
  return { text: page.markup, policy };
}
