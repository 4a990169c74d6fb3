/** `TRANSACTION_SEEDS=100-199` runs other seeds of the simulation. */
import assert from "node:assert/strict";
import { RANGE_COMMANDS, SNAPSHOT_COMMANDS, TRANSACTION_COMMANDS, VERSION_COMMANDS } from "@rhea/history";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { STEP_FAULTS } from "./step-faults.js";
import { runTransactionSimulation, type TransactionProfile } from "./transaction-simulation.js";

const DEFAULT_SEEDS = 30;
const [FIRST = 1, LAST = FIRST] = (process.env["TRANSACTION_SEEDS"] ?? `1-${DEFAULT_SEEDS}`).split("-").map(Number);
const SEEDS = LAST - FIRST + 1;
assert(SEEDS >= 1, "TRANSACTION_SEEDS must be a seed or a range such as 100-199");
const COMMANDS = [...TRANSACTION_COMMANDS, ...SNAPSHOT_COMMANDS, ...VERSION_COMMANDS];
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...COMMANDS,
  ...RANGE_COMMANDS,
  ...Object.keys(STEP_FAULTS),
  ...["split", "regionMerge", "move", "transfer", "crash", "partition", "clientKilled", "responsesBlocked"],
  ...["stepReplayed", "stepResponseLost", "oneRegionCommit", "checkFailed", "PROCEDURE_FAILED"],
];

async function runSeeds(
  profile: TransactionProfile | undefined,
  sometimes: readonly string[],
  minimumPerSeed: Record<string, number>,
): Promise<void> {
  const totals: Record<string, number> = {};
  for (let seed = FIRST; seed <= LAST; seed++) {
    const { failure, faults } = await runTransactionSimulation(seed, profile);
    assert.equal(failure, undefined, `TRANSACTION_SEEDS=${seed}: ${failure ?? ""}`);
    for (const [name, count] of Object.entries(faults)) totals[name] = (totals[name] ?? 0) + count;
  }
  if (SEEDS < DEFAULT_SEEDS) return;
  assert.deepEqual(
    sometimes.filter((name) => !(name in totals)),
    [],
  );
  for (const [name, minimum] of Object.entries(minimumPerSeed))
    assert((totals[name] ?? 0) >= minimum * SEEDS, `${name}: only ${totals[name] ?? 0} in ${SEEDS} seeds`);
}

describe("transaction simulations", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (SEEDS + 1));

  it("are strictly serializable, leave no intents, and back up whole transactions @long", async () => {
    await runSeeds(undefined, SOMETIMES, { crossRegionCommitUnderFaults: 15, restorePoint: 2 });
  });

  it("show reads and caches one instant in short worlds @long", async () => {
    const sometimes = [...COMMANDS, "kill", "partition", "readLockInKeyOrder", "readLockLost"];
    await runSeeds("short", sometimes, { split: 0.4, regionMerge: 0.4, lockedCut: 2, cacheSample: 2 });
  });

  it("admit no phantom into the ranges that transactions read @long", async () => {
    await runSeeds("ranges", ["kill", "crash", "partition"], {
      split: 0.4,
      regionMerge: 0.4,
      scanAppend: 3,
      tokenTransfer: 1,
    });
  });

  it("replay exactly from their seed", async () => {
    assert.deepEqual(await runTransactionSimulation(FIRST), await runTransactionSimulation(FIRST));
  });
});
