/** A few simulations of each main kind, for `npm test`. The campaigns (`npm run test:sim`) run hundreds. */
import assert from "node:assert/strict";
import { runPart } from "./env-node/campaign-process.js";

describe("a sample of simulated worlds", function () {
  this.timeout(300_000);
  const abort = new AbortController();
  after(() => abort.abort());

  for (const [sim, count] of [
    ["raft", 10],
    ["store", 3],
    ["cluster", 2],
    ["transaction", 3],
  ] as const) {
    it(`${sim} worlds with seeds 1 to ${count} hold every invariant`, async () => {
      const outcomes: string[] = [];
      await runPart(sim, { from: 1, count, step: 1 }, abort.signal, ({ seed, failure }) => {
        outcomes.push(failure === undefined ? "ok" : `seed ${seed}: ${failure}`);
        return undefined;
      });
      assert.deepEqual(outcomes, Array(count).fill("ok"));
    });
  }
});
