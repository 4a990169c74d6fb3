/** `TRANSACTION_SEEDS=100-199` runs other seeds of the simulation. */
import assert from "node:assert/strict";
import { TRANSACTION_COMMANDS } from "@rhea/history";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { STEP_FAULTS } from "./step-faults.js";
import { runTransactionSimulation } from "./transaction-simulation.js";

const DEFAULT_SEEDS = 30;
const [FIRST = 1, LAST = FIRST] = (process.env["TRANSACTION_SEEDS"] ?? `1-${DEFAULT_SEEDS}`).split("-").map(Number);
const SEEDS = LAST - FIRST + 1;
assert(SEEDS >= 1, "TRANSACTION_SEEDS must be a seed or a range such as 100-199");
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...TRANSACTION_COMMANDS,
  ...Object.keys(STEP_FAULTS),
  ...["split", "regionMerge", "move", "transfer", "crash", "partition", "clientKilled", "responsesBlocked"],
  ...["stepReplayed", "stepResponseLost", "oneRegionCommit", "checkFailed", "PROCEDURE_FAILED"],
];
const MINIMUM_PER_SEED = { crossRegionCommitUnderFaults: 15, restorePoint: 2 };

describe("transaction simulations", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (SEEDS + 1));

  it("are strictly serializable, leave no intents, and back up whole transactions @long", async () => {
    const totals: Record<string, number> = {};
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults } = await runTransactionSimulation(seed);
      assert.equal(failure, undefined, `TRANSACTION_SEEDS=${seed}: ${failure ?? ""}`);
      for (const [name, count] of Object.entries(faults)) totals[name] = (totals[name] ?? 0) + count;
    }
    if (SEEDS < DEFAULT_SEEDS) return;
    assert.deepEqual(
      SOMETIMES.filter((name) => !(name in totals)),
      [],
    );
    for (const [name, minimum] of Object.entries(MINIMUM_PER_SEED))
      assert((totals[name] ?? 0) >= minimum * SEEDS, `${name}: only ${totals[name] ?? 0} in ${SEEDS} seeds`);
  });

  it("replay exactly from their seed", async () => {
    assert.deepEqual(await runTransactionSimulation(FIRST), await runTransactionSimulation(FIRST));
  });
});
