// Compares freshly made reports with the committed ones.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { declarationBreaks } from "./declarations.mjs";

/**
 * @typedef {object} Report
 * @property {string | Buffer} contents
 * @property {(baseline: string) => string[]} breaks lists the breaking changes since the report in the file `baseline`
 */

/** @type {(items: readonly string[]) => Report} */
export const listReport = (items) => ({
  contents: `${[...new Set(items)].sort().join("\n")}\n`,
  breaks: (baseline) =>
    readFileSync(baseline, "utf8")
      .split("\n")
      .filter((item) => item !== "" && !items.includes(item))
      .map((item) => `removed: ${item}`),
});

/** @type {(contents: string) => Report} */
export const declarationReport = (contents) => ({
  contents,
  breaks: (baseline) => declarationBreaks(readFileSync(baseline, "utf8"), contents),
});

/** @type {(folder: string) => Report} */
export const protoReport = (folder) => ({
  contents: buf("build", folder, "--exclude-source-info", "--output", "-"),
  breaks: (baseline) => buf("breaking", folder, "--against", baseline).toString().split("\n").filter(Boolean),
});

const BUF = createRequire(import.meta.url).resolve("@bufbuild/buf/bin/buf");

/** Runs a command of buf on a folder of protos, and returns its standard output. */
function buf(/** @type {string} */ command, /** @type {string} */ cwd, /** @type {string[]} */ ...args) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [BUF, command, ...args], { cwd });
  const hasFindings = command === "breaking" && stdout.length > 0;
  if (status !== 0 && !hasFindings) throw new Error(`buf ${command} failed in ${cwd}: ${stderr}${stdout}`);
  return stdout;
}

/**
 * Returns the problems, one per line. With `write`, it updates the files in `folder` that only lack additions. A file
 * is never overwritten with a breaking change, so regenerating cannot hide one.
 *
 * @param {string} folder an absolute path
 * @param {Readonly<Record<string, Report>>} reports by file name
 * @param {{ write: boolean }} options
 */
export function compareReports(folder, reports, { write }) {
  return Object.entries(reports).flatMap(([name, { contents, breaks }]) => {
    const baseline = join(folder, name);
    if (existsSync(baseline)) {
      if (readFileSync(baseline).equals(Buffer.from(contents))) return [];
      const found = breaks(baseline).map((line) => `  ${line}`);
      if (found.length > 0) return [`${name}: keep the old form beside the new one (see api/README.md)`, ...found];
    }
    if (!write) return [`${name} is out of date: run npm run generate, then commit the result`];
    writeFileSync(baseline, contents);
    return [];
  });
}
