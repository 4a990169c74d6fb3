/** The planted bugs: each must still fit the source, and those that simulations do not meet must fail their test. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { CAMPAIGN_TIMEOUT_MS, chosenMutants, runTestWith } from "../env-node/campaign-process.js";
import { MUTANTS, TESTED_MUTANTS } from "./index.js";

const ROOT = new URL("../../../", import.meta.url);

describe("planted bugs", () => {
  it("each fits the present source: the text it replaces stands there once", () => {
    const stale = [...MUTANTS, ...TESTED_MUTANTS].flatMap(({ name, file, find, also = [] }) =>
      [{ file, find }, ...also].flatMap((change) => {
        const count = readFileSync(fileURLToPath(new URL(change.file, ROOT)), "utf8").split(change.find).length - 1;
        return count === 1 ? [] : [`${name}: its text stands ${count} times in ${change.file}`];
      }),
    );
    assert.deepEqual(stale, []);
    assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
    assert(MUTANTS.length >= 30);
  });

  for (const mutant of chosenMutants(TESTED_MUTANTS))
    it(`a test fails where ${mutant.breaks} @long`, async function () {
      this.timeout(CAMPAIGN_TIMEOUT_MS);
      assert.match(await runTestWith(mutant), new RegExp(`^not ok \\d+ (?!.*hook).*${mutant.test[1]}`, "m"));
    });
});
