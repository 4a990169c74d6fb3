// `npm test`: makes the clone ready, runs the checks and every package's tests, and ends with `N passed, N failed` over all of them.
// `npm test -- raft store` runs the tests of these packages alone.
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { runChecks } from "./check.mjs";
import { runAtMost, runCommand } from "./run-command.mjs";
import { ROOT, setup } from "./setup.mjs";
import { workspaces } from "./setup/workspaces.mjs";
import { SetupError } from "./setup/setup-error.mjs";

const AT_ONCE = 2;
/** Whole clusters want their time: these run alone. */
const ALONE = "e2e";
/** These run on virtual time and so do not mind waiting: like the checks, they fill the time in which other tests wait for real processes. */
const CAMPAIGNS = "sim/src/*campaign.test.ts";

const totals = { passed: 0, failed: 0, skipped: 0 };
/**
 * What failed, a line each: printed again at the very end, where a log that was cut still shows it.
 *
 * @type {string[]}
 */
const failures = [];

/** Folders beside the packages that have tests, and where. e2e runs what has been built. */
const OTHERS = new Map([
  ["scripts", "scripts/**/*.test.mjs"],
  ["images", "images/*.test.mjs"],
  ["bench", "bench/**/*.test.ts"],
  ["e2e", "e2e/**/*.test.ts"],
]);

/** @param {string} folder */
const specOf = (folder) => OTHERS.get(folder) ?? `${folder}/src/**/*.test.ts`;

/** @param {string} folder */
const hasTests = (folder) =>
  readdirSync(join(ROOT, OTHERS.has(folder) ? folder : join(folder, "src")), { recursive: true }).some((name) =>
    /\.test\.(?:ts|mjs)$/.test(String(name)),
  );

/**
 * Runs one package's tests, or only its campaigns, in a process of their own and adds to the totals.
 *
 * @param {string} folder
 */
async function runTests(folder, areCampaigns = false) {
  const files = areCampaigns ? [CAMPAIGNS] : [specOf(folder), "--ignore", CAMPAIGNS];
  const scratch = mkdtempSync(join(tmpdir(), "rhea-test-"));
  const totalsFile = join(scratch, "totals.json");
  try {
    const { ok, output, seconds } = await runCommand(["mocha", "--forbid-only", ...files], {
      env: { RHEA_TEST_TOTALS: totalsFile },
      isBackground: areCampaigns,
    });
    console.log(`\n${folder}${areCampaigns ? ", campaigns" : ""} (${seconds.toFixed(1)} s)\n${output.trimEnd()}`);
    const counted = readTotals(totalsFile);
    totals.passed += counted.passed;
    totals.skipped += counted.skipped;
    totals.failed += counted.failed;
    const replay = counted.seed === undefined ? "" : ` (SEED=${counted.seed} npm test -- ${folder})`;
    for (const { title, why } of counted.failures) failures.push(`${folder}: ${title}${replay}: ${why}`);
    if (counted.running !== undefined || (!ok && counted.failed === 0)) {
      totals.failed++;
      const where = counted.running === undefined ? "" : ` in "${counted.running}"`;
      failures.push(`${folder}: the test process did not end well${where}${replay}`);
    }
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * @param {string} path
 * @returns {{ passed: number, failed: number, skipped: number, failures: readonly { title: string, why: string }[], running?: string, seed?: string }}
 */
function readTotals(path) {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return { passed: 0, failed: 0, skipped: 0, failures: [] };
  }
}

/**
 * @param {boolean} build
 * @returns {Promise<boolean>} whether the tests can run at all
 */
async function makeReady(build) {
  try {
    await setup({ build });
    return true;
  } catch (error) {
    if (!(error instanceof SetupError)) throw error;
    totals.failed++;
    failures.push(build ? "the build" : "the installation");
    console.log(error.message);
    return false;
  }
}

async function check() {
  const checks = await runChecks();
  totals.passed += checks.passed;
  totals.failed += checks.failures.length;
  failures.push(...checks.failures.map((name) => `check: ${name} (npm run check)`));
}

const chosen = process.argv.slice(2).map((folder) => relative(ROOT, resolve(folder)));
if (await makeReady(false)) {
  // Most tests run from the sources: they are worth running even when the build fails.
  process.env["RHEA_TEST_BUILT"] = String(await makeReady(true));
  const folders = (chosen.length > 0 ? chosen : [...workspaces(ROOT), ...OTHERS.keys()]).filter(hasTests);
  const background = [chosen.length === 0 && check(), folders.includes("sim") && runTests("sim", true)];
  await runAtMost(
    AT_ONCE,
    folders.filter((folder) => folder !== ALONE),
    runTests,
  );
  if (folders.includes(ALONE)) await runTests(ALONE);
  await Promise.all(background);
}
console.log(failures.map((line) => `\nFAILED  ${line}`).join(""));
console.log(
  `${totals.passed} passed, ${totals.failed} failed${totals.skipped > 0 ? `, ${totals.skipped} skipped` : ""}`,
);
process.exitCode = totals.failed > 0 ? 1 : 0;
