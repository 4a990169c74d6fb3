/**
 * A few simulations of each main kind. The campaigns (`npm run test:sim` and `test:long`) run these seeds and hundreds
 * more.
 */
import assert from "node:assert/strict";
import { runPart } from "./env-node/campaign-process.js";

describe("a sample of simulated worlds", function () {
  this.timeout(300_000);
  const abort = new AbortController();
  after(() => abort.abort());

  for (const [sim, count, tag] of [
    ["raft", 2, ""],
    ["raft", 30, " @slow"],
    ["store", 2, " @slow"],
    ["cluster", 1, " @slow"],
    ["transaction", 1, " @slow"],
  ] as const) {
    it(`${sim} worlds with seeds 1 to ${count} hold every invariant${tag}`, async () => {
      const outcomes: string[] = [];
      await runPart(sim, { from: 1, count, step: 1 }, abort.signal, ({ seed, failure }) => {
        outcomes.push(failure === undefined ? "ok" : `seed ${seed}: ${failure}`);
        return undefined;
      });
      assert.deepEqual(outcomes, Array(count).fill("ok"));
    });
  }
});
