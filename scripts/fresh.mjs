// Tells whether the committed generated code is what its generators make today. With `--write` (`npm run generate`) it
// runs them instead.
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync, readFileSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "./setup.mjs";

/**
 * Each generator writes its files into the folder given as its only argument, or into `output` without one.
 */
const GENERATORS = [
  { script: "proto/generate.mjs", output: "proto/gen" },
  { script: "resources/generate-api.mjs", output: "resources/src/api/gen" },
  { script: "store/generate-worker.mjs", output: "store/src/env-node/scrub/gen" },
  { script: "charts/copy-crds.mjs", output: "charts/rhea/files/crds" },
  { script: "scripts/reference.mjs", output: "docs/reference" },
];
/** Comes last: it reads the chart's CRDs. Writing it needs helm, checking it does not. */
const MANIFEST = "charts/render-manifest.mjs";
/** Lets a generator import the packages' TypeScript, so that it never reads a stale build. */
const FROM_SOURCE = ["--conditions=rhea-source", "--import=tsx"];

/** Runs a script and lets it speak for itself. */
function run(/** @type {string} */ script, /** @type {string[]} */ ...args) {
  const { status } = spawnSync(process.execPath, [...FROM_SOURCE, join(ROOT, script), ...args], {
    cwd: ROOT,
    stdio: "inherit",
  });
  if (status !== 0) process.exitCode = 1;
  return status === 0;
}

/** @param {string} folder */
const filesOf = (folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(folder.length + 1))
    .sort();

/**
 * @param {(typeof GENERATORS)[number]} generator
 * @returns {string[]} what differs, one line each
 */
function differences({ script, output }) {
  using fresh = mkdtempDisposableSync(join(tmpdir(), "rhea-fresh-"));
  if (!run(script, fresh.path)) return [`${script} failed`];
  const committed = join(ROOT, output);
  const names = new Set([...filesOf(fresh.path), ...filesOf(committed)]);
  return [...names]
    .filter((name) => readIfThere(join(fresh.path, name)) !== readIfThere(join(committed, name)))
    .map((name) => `${output}/${name} is not what ${script} makes`);
}

/** @param {string} path */
function readIfThere(path) {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}

if (process.argv.includes("--write")) {
  for (const script of [...GENERATORS.map(({ script }) => script), MANIFEST]) run(script);
} else {
  const lines = GENERATORS.flatMap(differences);
  if (lines.length > 0) {
    process.exitCode = 1;
    console.log(`${lines.join("\n")}\nnext step: npm run generate, then commit the result`);
  }
  run(MANIFEST, "--checksum");
}
