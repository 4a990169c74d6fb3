// Which tests each command runs, and in which processes. Every test belongs to exactly one suite.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { workspaces } from "../setup/workspaces.mjs";

/**
 * @typedef {object} Job what one mocha process runs
 * @property {string} name a folder, or the job's only file
 * @property {string[]} files
 * @property {string} grep selects the suite's tests by their titles
 */

/** The suites, each with the command that runs it. */
export const COMMANDS = new Map([
  ["quick", "npm test"],
  ["slow", "npm run test:slow"],
  ["sim", "npm run test:sim"],
  ["e2e", "npm run test:e2e"],
  ["long", "npm run test:long"],
]);

const FOLDERS = [...workspaces(ROOT), "binding", "scripts", "images", "bench", "e2e"];

/** In the title of a test or its `describe`, this moves it from `quick` to `slow`. */
const SLOW = "@slow";
/** This moves a test from any suite to `long`. */
const LONG = "@long";
/** The real cluster of `npm test`. */
const QUICK_E2E = "e2e/rheactl.test.ts";

/**
 * @param {string} file
 * @returns {string} the suite of its untagged tests
 */
function defaultSuiteOf(file) {
  if (/^sim\/src\/.*(?:campaign|-world)\.test\.ts$/.test(file)) return "sim";
  return file.startsWith("e2e/") && file !== QUICK_E2E ? "e2e" : "quick";
}

const textOf = (/** @type {string} */ file) => readFileSync(join(ROOT, file), "utf8");

/**
 * Whether a file that has a process of its own tags each top-level `describe` as long. Other suites then do not start
 * that process, and `long` runs all of its tests.
 *
 * @param {string} file
 */
export function isAllLong(file) {
  if (defaultSuiteOf(file) === "quick") return false;
  return (
    textOf(file)
      .match(/^describe\(.*/gm)
      ?.every((line) => line.includes(LONG)) ?? false
  );
}

/**
 * @param {string} file
 * @param {string} suite
 */
function hasTestsOf(file, suite) {
  const has = (/** @type {string} */ tag) => textOf(file).includes(tag);
  if (suite === "long") return has(LONG);
  if (suite === "slow") return defaultSuiteOf(file) === "quick" && has(SLOW);
  return defaultSuiteOf(file) === suite && !isAllLong(file);
}

/**
 * @param {string} suite
 * @returns {string} a regular expression
 */
function grepOf(suite) {
  const without = (/** @type {string} */ tag) => `^(?![^]*${tag})`;
  if (suite === "long") return LONG;
  if (suite === "slow") return `${without(LONG)}[^]*${SLOW}`;
  return without(LONG) + (suite === "quick" ? without(SLOW) : "");
}

/**
 * Unit tests share a process per package. Each campaign and each end-to-end file has its own.
 *
 * @param {string} suite a key of {@link COMMANDS}
 * @param {(file: string) => boolean} [isChosen]
 * @returns {Job[]}
 */
export function jobsOf(suite, isChosen = () => true) {
  const grep = grepOf(suite);
  return FOLDERS.flatMap((folder) => {
    const files = readdirSync(join(ROOT, folder), { recursive: true })
      .map((name) => `${folder}/${name}`)
      .filter((path) => /\.test\.(?:ts|mjs)$/.test(path) && !path.includes("/node_modules/"))
      .filter((path) => isChosen(path) && hasTestsOf(path, suite))
      .sort();
    if (suite !== "quick" && suite !== "slow")
      return files.map((file) => ({ name: file, files: [file], grep: isAllLong(file) ? "." : grep }));
    return files.length === 0 ? [] : [{ name: folder, files, grep }];
  });
}
