// `npm test` and `npm run test:SUITE`: builds the clone, runs one suite (mocha/suites.mjs), and ends with
// `N passed, N failed`. `npm test -- raft store` runs the suite's tests in these folders or files alone, and `--jobs N`
// sets how many processes run at once.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { constants } from "node:os";
import { join, relative, resolve } from "node:path";
import { setInterval } from "node:timers";
import { parseArgs } from "node:util";
import { canIsolate, defaultConcurrency, schedule } from "./mocha/schedule.mjs";
import { COMMANDS, jobsOf } from "./mocha/suites.mjs";
import { runCommand } from "./run-command.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";

/** @typedef {import("./mocha/suites.mjs").Job} Job */

const PROGRESS_MS = 15_000;
const MOCHA = [
  process.execPath,
  "node_modules/mocha/bin/mocha.js",
  "--config",
  "scripts/mocha/options.cjs",
  "--forbid-only",
];

const { command, jobs, concurrency, isVerbose } = readArguments();
const totals = { passed: 0, failed: 0, skipped: 0, jobs: 0 };
/**
 * @type {string[]} What failed, a line each: printed again at the very end, where a log that was cut still shows it.
 */
const failures = [];
/** @type {Set<Job>} */
const running = new Set();

function readArguments() {
  try {
    const options = /** @type {const} */ ({
      suite: { type: "string", default: "quick" },
      jobs: { type: "string" },
    });
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const command = COMMANDS.get(values.suite);
    if (command === undefined)
      throw new Error(`--suite ${values.suite}: choose from ${[...COMMANDS.keys()].join(", ")}`);
    if (values.jobs !== undefined && !/^[1-9]\d?$/.test(values.jobs))
      throw new Error(`--jobs ${values.jobs}: a whole number in 1..99 is needed`);
    const chosen = positionals.map((path) => relative(ROOT, resolve(path)));
    const isIn = (/** @type {string} */ file, /** @type {string} */ path) => `${file}/`.startsWith(`${path}/`);
    const jobs = jobsOf(values.suite, (file) => chosen.length === 0 || chosen.some((path) => isIn(file, path)));
    const unknown = chosen.find((path) => !jobs.some(({ files }) => files.some((file) => isIn(file, path))));
    if (unknown !== undefined) {
      const known = [...new Set(jobsOf(values.suite).map(({ name }) => name.split("/")[0]))];
      throw new Error(
        `${command} has no tests in "${unknown}": choose from ${known.join(", ")}, or use \`npx mocha FILE\``,
      );
    }
    const concurrency = Number(values.jobs ?? defaultConcurrency(values.suite));
    return {
      command,
      jobs,
      concurrency,
      isVerbose: chosen.length > 0 || values.suite !== "quick",
    };
  } catch (error) {
    return exitWith(2, error);
  }
}

/**
 * @param {number} code
 * @param {unknown} error
 * @returns {never}
 */
function exitWith(code, error) {
  console.error(error instanceof Error ? error.message : error);
  process.exit(code);
}

const totalsFileOf = (/** @type {Job} */ job) => join(scratch, `${jobs.indexOf(job)}.json`);

/**
 * What the reporter of a job has counted so far.
 *
 * @param {Job} job
 * @returns {{ passed: number, failed: number, skipped: number, failures: readonly { title: string, why: string }[], running?: string, seed?: string }}
 */
function totalsOf(job) {
  try {
    return JSON.parse(readFileSync(totalsFileOf(job), "utf8"));
  } catch {
    return { passed: 0, failed: 0, skipped: 0, failures: [] };
  }
}

/** @param {{ passed: number, failed: number, skipped: number }} counts */
const summaryOf = ({ passed, failed, skipped }) =>
  `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;

/**
 * Runs a job in a process of its own and adds to the totals.
 *
 * @param {Job} job
 * @param {readonly string[]} prefix
 */
async function runJob(job, prefix) {
  const { name, grep } = job;
  const compiled = modules[jobs.indexOf(job)] ?? "";
  // In CI the simulator runs at the lowest priority, where even a hook can exceed the default timeout.
  const timeout = command === COMMANDS.get("sim") ? ["--timeout=45m"] : [];
  running.add(job);
  const { ok, output, seconds } = await runCommand([...prefix, ...MOCHA, ...timeout, "--grep", grep, compiled], {
    env: { RHEA_TEST_TOTALS: totalsFileOf(job), RHEA_TEST_BUILT: "true" },
  });
  running.delete(job);
  const counted = totalsOf(job);
  const replay = counted.seed === undefined ? "" : ` (SEED=${counted.seed} ${command} -- ${name})`;
  for (const { title, why } of counted.failures) failures.push(`${name}: ${title}${replay}: ${why}`);
  if (counted.running !== undefined || counted.seed === undefined || (!ok && counted.failed === 0)) {
    counted.failed++;
    const where = counted.running === undefined ? "" : ` in "${counted.running}"`;
    failures.push(`${name}: the test process did not end well${where}${replay}`);
  }
  totals.passed += counted.passed;
  totals.failed += counted.failed;
  totals.skipped += counted.skipped;
  const details = `${seconds.toFixed(0)} s, seed ${counted.seed ?? "unknown"}`;
  console.log(`[${++totals.jobs}/${jobs.length}] ${name}: ${summaryOf(counted)} (${details})`);
  for (const line of withSourcePositions(output).trimEnd().split("\n"))
    if (isVerbose || counted.failed > 0 || line.startsWith("  skipped: ")) console.log(line);
}

function showProgress() {
  const states = [...running].map((job) => {
    const totals = totalsOf(job);
    return `${job.name} (${summaryOf(totals)} so far; now "${totals.running ?? "no test"}")`;
  });
  console.log(`  ${process.uptime().toFixed(0)} s: running ${states.join(", ")}`);
}

await setupOrExit();
mkdirSync(join(ROOT, ".cache"), { recursive: true });
const scratch = mkdtempSync(join(ROOT, ".cache", "tests-"));
process.on("exit", () => rmSync(scratch, { recursive: true, force: true }));
for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
// needs esbuild, which a fresh clone has only just installed
const { compileTests, withSourcePositions } = await import("./mocha/compile.mjs");
const groups = jobs.map(({ files }) => files);
const modules = await compileTests(groups, scratch).catch((error) => exitWith(1, error));
setInterval(showProgress, PROGRESS_MS).unref();
await schedule(jobs, { concurrency, hasNamespaces: canIsolate() }, runJob);
if (totals.passed + totals.failed + totals.skipped === 0)
  exitWith(2, `${command} has no tests in these files: their tags put them in test:slow or test:long`);
console.log(failures.map((line) => `\nFAILED  ${line}`).join(""));
console.log(summaryOf(totals));
process.exitCode = totals.failed > 0 ? 1 : 0;
