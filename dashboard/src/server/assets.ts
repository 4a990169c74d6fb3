/**
 * The static files of the page. `npm run build` bundles src/web into dist/web, which is read on demand to keep it out
 * of the CLI's bundle.
 */
import { readFile } from "node:fs/promises";

/** URLs must be relative, to keep the access token in the path. The CSP forbids inline scripts and styles. */
const HTML = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Rhea</title>
<link rel="icon" href="icon.svg">
<link rel="stylesheet" href="main.css">
<script type="module" src="main.js"></script>
<body></body>
</html>`;

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32" fill="#fff">
<rect width="32" height="32" rx="8" fill="#5b57f0"/><path d="M16 9 9 22h14z" fill="none" stroke="#fff" stroke-width="1.5"/>
<circle cx="16" cy="10" r="4"/><circle cx="9" cy="22" r="3"/><circle cx="23" cy="22" r="3"/>
</svg>`;

const built = (name: string) => readFile(new URL(`../../dist/web/${name}`, import.meta.url), "utf8");

export const ASSETS: ReadonlyMap<string, { readonly type: string; read(): Promise<string> }> = new Map([
  ["/", { type: "text/html", read: async () => HTML }],
  ["/icon.svg", { type: "image/svg+xml", read: async () => ICON }],
  ["/main.js", { type: "text/javascript", read: () => built("main.js") }],
  ["/main.css", { type: "text/css", read: () => built("main.css") }],
]);
