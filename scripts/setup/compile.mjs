// Writes the JavaScript in every `dist`. It checks no types and writes no declarations: `npm run types` does both.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { build } from "esbuild";
import { PROGRAMS, WEB_ENTRIES, bundleProgram, bundleWeb } from "./bundle.mjs";
import { WEB_SOURCES, outputOf } from "./sources.mjs";

/**
 * Replaces a file atomically, and only if it differs: a running cluster may start a member from it at any time.
 *
 * @param {{ path: string, text: string }} file
 */
export function writeOutput({ path, text }) {
  if (existsSync(path) && readFileSync(path, "utf8") === text) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, text);
  renameSync(`${path}.${process.pid}`, path);
}

/**
 * Bundles the programs, and transpiles every other module by itself. Writes nothing if any of them fails.
 *
 * @param {string} root
 * @param {readonly string[]} sources paths from the root
 */
export async function compile(root, sources) {
  const modules = sources.filter(
    (source) => source.endsWith(".ts") && !PROGRAMS.includes(source) && !source.startsWith(WEB_SOURCES),
  );
  const [{ outputFiles }, ...bundles] = await Promise.all([
    build({
      absWorkingDir: root,
      entryPoints: modules.map((source) => ({ in: source, out: outputOf(source).replace(/\.js$/, "") })),
      outdir: ".",
      write: false,
      sourcemap: true,
      sourcesContent: false,
      target: "node26",
      logLevel: "silent",
    }),
    ...PROGRAMS.filter((source) => sources.includes(source)).map((source) => bundleProgram(root, source)),
    ...WEB_ENTRIES.filter((source) => sources.includes(source)).map((source) => bundleWeb(root, source)),
  ]);
  [...outputFiles, ...bundles.flat()].forEach(writeOutput);
}
