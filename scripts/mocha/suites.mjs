// Which tests each command runs. Every test belongs to exactly one suite.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { workspaces } from "../setup/workspaces.mjs";

/** @typedef {{ folder: string, files: string[], flags: string[] }} Job what one mocha process runs */

/** The suites, each with the command that runs it. */
export const COMMANDS = new Map([
  ["quick", "npm test"],
  ["slow", "npm run test:slow"],
  ["sim", "npm run test:sim"],
  ["e2e", "npm run test:e2e"],
]);

/** The folders that have tests. */
export const FOLDERS = [...workspaces(ROOT), "scripts", "images", "bench", "e2e"];

/** In the title of a test or its `describe`, this moves it from `quick` to `slow`. */
const SLOW = "@slow";
/** The real cluster of `npm test`. */
const QUICK_E2E = "e2e/rheactl.test.ts";

/**
 * @param {string} file
 * @returns {string[]} the suites among which its tests are divided
 */
function suitesOf(file) {
  if (/^sim\/src\/.*(?:campaign|-world)\.test\.ts$/.test(file)) return ["sim"];
  if (file.startsWith("e2e/") && file !== QUICK_E2E) return ["e2e"];
  return readFileSync(join(ROOT, file), "utf8").includes(SLOW) ? ["quick", "slow"] : ["quick"];
}

/**
 * @param {string} suite a key of {@link COMMANDS}
 * @param {readonly string[]} folders
 * @returns {Job[]} one for each folder that has files of the suite
 */
export function jobsOf(suite, folders) {
  const flags = { quick: ["--fgrep", SLOW, "--invert"], slow: ["--fgrep", SLOW] }[suite] ?? [];
  return folders.flatMap((folder) => {
    const files = readdirSync(join(ROOT, folder), { recursive: true })
      .map((name) => `${folder}/${name}`)
      .filter((path) => /\.test\.(?:ts|mjs)$/.test(path) && !path.includes("/node_modules/"))
      .filter((path) => suitesOf(path).includes(suite))
      .sort();
    return files.length === 0 ? [] : [{ folder, files, flags }];
  });
}
