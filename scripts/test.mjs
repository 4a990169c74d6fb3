// `npm test` and `npm run test:SUITE`: builds the clone, runs one suite (mocha/suites.mjs), and ends with `N passed, N failed`.
// `npm test -- raft store` runs the suite's tests of these folders alone.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { setInterval } from "node:timers";
import { parseArgs } from "node:util";
import { COMMANDS, FOLDERS, jobsOf } from "./mocha/suites.mjs";
import { runAtMost, runCommand } from "./run-command.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";

const AT_ONCE = 2;
const PROGRESS_MS = 15_000;

const { command, jobs, isVerbose } = readArguments();
const scratch = mkdtempSync(join(tmpdir(), "rhea-test-"));
process.on("exit", () => rmSync(scratch, { recursive: true, force: true }));
const totals = { passed: 0, failed: 0, skipped: 0, jobs: 0 };
/** @type {string[]} What failed, a line each: printed again at the very end, where a log that was cut still shows it. */
const failures = [];
/** @type {Set<string>} */
const runningFolders = new Set();

function readArguments() {
  try {
    const options = /** @type {const} */ ({ suite: { type: "string", default: "quick" } });
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const command = COMMANDS.get(values.suite);
    if (command === undefined)
      throw new Error(`--suite ${values.suite}: choose from ${[...COMMANDS.keys()].join(", ")}`);
    const all = jobsOf(values.suite, FOLDERS);
    const known = all.map(({ folder }) => folder);
    const chosen = positionals.map((folder) => relative(ROOT, resolve(folder)));
    const unknown = chosen.find((folder) => !known.includes(folder));
    if (unknown !== undefined)
      throw new Error(
        `${command} has no tests in "${unknown}": choose from ${known.join(", ")}, or use \`npx mocha FILE\``,
      );
    const jobs = all.filter(({ folder }) => chosen.length === 0 || chosen.includes(folder));
    return { command, jobs, isVerbose: chosen.length > 0 || values.suite !== "quick" };
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exit(2);
  }
}

/**
 * What the reporter of a folder's tests has counted so far.
 *
 * @param {string} folder
 * @returns {{ passed: number, failed: number, skipped: number, failures: readonly { title: string, why: string }[], running?: string, seed?: string }}
 */
function totalsOf(folder) {
  try {
    return JSON.parse(readFileSync(join(scratch, folder), "utf8"));
  } catch {
    return { passed: 0, failed: 0, skipped: 0, failures: [] };
  }
}

/** @param {{ passed: number, failed: number, skipped: number }} counts */
const summaryOf = ({ passed, failed, skipped }) =>
  `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;

/**
 * Runs one folder's tests in a process of their own and adds to the totals.
 *
 * @param {import("./mocha/suites.mjs").Job} job
 */
async function runJob({ folder, files, flags }) {
  runningFolders.add(folder);
  const { ok, output, seconds } = await runCommand(["mocha", "--forbid-only", ...flags, ...files], {
    env: { RHEA_TEST_TOTALS: join(scratch, folder), RHEA_TEST_BUILT: "true" },
  });
  runningFolders.delete(folder);
  const counted = totalsOf(folder);
  const replay = counted.seed === undefined ? "" : ` (SEED=${counted.seed} ${command} -- ${folder})`;
  for (const { title, why } of counted.failures) failures.push(`${folder}: ${title}${replay}: ${why}`);
  if (counted.running !== undefined || (!ok && counted.failed === 0)) {
    counted.failed++;
    const where = counted.running === undefined ? "" : ` in "${counted.running}"`;
    failures.push(`${folder}: the test process did not end well${where}${replay}`);
  }
  totals.passed += counted.passed;
  totals.failed += counted.failed;
  totals.skipped += counted.skipped;
  const details = `${seconds.toFixed(0)} s, seed ${counted.seed ?? "unknown"}`;
  console.log(`[${++totals.jobs}/${jobs.length}] ${folder}: ${summaryOf(counted)} (${details})`);
  for (const line of output.trimEnd().split("\n"))
    if (isVerbose || counted.failed > 0 || line.startsWith("  skipped: ")) console.log(line);
}

function showProgress() {
  const running = [...runningFolders].map((folder) => `${folder} (${totalsOf(folder).passed} passed so far)`);
  console.log(`  ${process.uptime().toFixed(0)} s: running ${running.join(" and ")}`);
}

await setupOrExit();
setInterval(showProgress, PROGRESS_MS).unref();
// Largest first, so that both cores stay busy to the end. A real cluster needs the machine to itself.
const shared = jobs.filter(({ folder }) => folder !== "e2e").sort((a, b) => b.files.length - a.files.length);
await runAtMost(AT_ONCE, shared, runJob);
for (const job of jobs) if (!shared.includes(job)) await runJob(job);
console.log(failures.map((line) => `\nFAILED  ${line}`).join(""));
console.log(summaryOf(totals));
process.exitCode = totals.failed > 0 ? 1 : 0;
