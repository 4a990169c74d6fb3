import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { schedule } from "./schedule.mjs";
import { jobsOf } from "./suites.mjs";

/**
 * Gives, for each job in order of start, whether it was isolated and how many jobs were running when it started.
 *
 * @param {string[]} names
 * @param {boolean} hasNamespaces
 */
async function startsOf(names, hasNamespaces) {
  /** @type {string[]} */
  const starts = [];
  let running = 0;
  const jobs = names.map((name) => ({ name, files: [name], grep: "" }));
  await schedule(jobs, { concurrency: 2, hasNamespaces }, async ({ name }, prefix) => {
    starts.push(`${name}${prefix.length > 0 ? " isolated" : ""} beside ${running++}`);
    await new Promise((resolve) => setImmediate(resolve));
    running--;
  });
  return starts;
}

describe("the schedule of test processes", () => {
  it("runs packages in parallel, up to the limit", async () => {
    assert.deepEqual(await startsOf(["a", "b", "c"], true), ["a beside 0", "b beside 1", "c beside 1"]);
  });

  it("runs clusters in parallel only in network namespaces", async () => {
    const names = ["e2e/a", "e2e/b"];
    assert.deepEqual(await startsOf(names, true), ["e2e/a isolated beside 0", "e2e/b isolated beside 1"]);
    assert.deepEqual(await startsOf(names, false), ["e2e/a beside 0", "e2e/b beside 0"]);
  });

  it("runs files that install packages one at a time, on the machine's network", async () => {
    const installs = /check-out\.mjs|\bINSTALL\b|"npm", "install"/;
    const names = jobsOf("e2e").flatMap(({ name }) =>
      installs.test(readFileSync(join(ROOT, name), "utf8")) ? name : [],
    );
    assert.ok(names.includes("e2e/upgrade.test.ts"));
    assert.deepEqual(
      await startsOf(names, true),
      names.map((name) => `${name} beside 0`),
    );
  });

  it("runs a file that asserts response times alone", async () => {
    const starts = await startsOf(["e2e/abuse/limits.test.ts", "e2e/a", "e2e/b"], true);
    assert.equal(starts.at(-1), "e2e/abuse/limits.test.ts isolated beside 0");
  });
});
