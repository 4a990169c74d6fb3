/** `TRANSACTION_SEEDS=100-199` runs other seeds of the simulation. */
import { RANGE_COMMANDS, SNAPSHOT_COMMANDS, TRANSACTION_COMMANDS, VERSION_COMMANDS } from "@rhea/linearizability";
import { itHolds, itReplays } from "../env-node/testing/worlds.js";
import { STEP_FAULTS } from "./step-faults.js";
import { runTransactionSimulation } from "./transaction-simulation.js";

const DEFAULT_SEEDS = 30;
const SEEDS = { seeds: process.env["TRANSACTION_SEEDS"] ?? `1-${DEFAULT_SEEDS}`, minSeeds: DEFAULT_SEEDS };
const COMMANDS = [...TRANSACTION_COMMANDS, ...SNAPSHOT_COMMANDS, ...VERSION_COMMANDS];
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...COMMANDS,
  ...RANGE_COMMANDS,
  ...Object.keys(STEP_FAULTS),
  ...["split", "regionMerge", "move", "transfer", "crash", "partition", "clientKilled", "responsesBlocked"],
  ...["stepReplayed", "stepResponseLost", "oneRegionCommit", "checkFailed", "PROCEDURE_FAILED"],
];

describe("transaction simulations", () => {
  itHolds("are strictly serializable, leave no intents, and back up whole transactions @long", {
    ...SEEDS,
    run: runTransactionSimulation,
    sometimes: SOMETIMES,
    minCounts: { crossRegionCommitUnderFaults: 15, restorePoint: 2 },
  });

  itHolds("show reads and caches one instant in short worlds @long", {
    ...SEEDS,
    run: (seed) => runTransactionSimulation(seed, "short"),
    sometimes: [...COMMANDS, "kill", "partition", "readLockInKeyOrder", "readLockLost"],
    minCounts: { split: 0.4, regionMerge: 0.4, lockedCut: 2, cacheSample: 2 },
  });

  itHolds("admit no phantom into the ranges that transactions read @long", {
    ...SEEDS,
    run: (seed) => runTransactionSimulation(seed, "ranges"),
    sometimes: ["kill", "crash", "partition"],
    minCounts: { split: 0.4, regionMerge: 0.4, scanAppend: 3, tokenTransfer: 1 },
  });

  itReplays(runTransactionSimulation, parseInt(SEEDS.seeds));
});
