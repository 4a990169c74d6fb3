/** Simulations must notice the planted bugs. Prints which seed caught each, and by what. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS, catchMutant, chosenMutants } from "./env-node/campaign-process.js";
import { MUTANTS } from "./mutants/index.js";

describe("planted bugs in worlds @long", () => {
  it("each is caught within its number of seeds", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS);
    const abort = new AbortController();
    const queue = [...chosenMutants(MUTANTS)];
    const missed: string[] = [];
    const work = async (): Promise<void> => {
      for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
        const { seed, failure } = (await catchMutant(mutant, abort.signal)) ?? {};
        if (failure === undefined) missed.push(`${mutant.name}: none of ${mutant.caughtWithin} seeds notices it`);
        else console.log(`${mutant.name}, seed ${seed ?? ""}: ${failure.replace(/\n.*/s, "").slice(0, 100)}`);
      }
    };
    await Promise.all([work(), work()]).finally(() => abort.abort());
    assert.deepEqual(missed, []);
  });
});
