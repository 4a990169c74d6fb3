/** `WORLD=n` replays that simulation. */
import { itHolds } from "../env-node/testing/worlds.js";
import { runKeyspaceSimulation } from "./keyspace-simulation.js";

const SOMETIMES = [
  "gentleWrite",
  "orderlyRestart",
  "transfer",
  "move",
  "crashHalfway",
  "snapshotOverReplica",
  "straySplitRefused",
  "strayMerge",
  "nativeDeleteRange",
  "unanswered",
  "absent",
  "renewed",
  "watchProgress",
  "watchCompacted",
  "longCut",
];

describe("keyspace worlds", () => {
  itHolds("keep every acknowledged write, once and in one order for readers and watchers @long", {
    run: runKeyspaceSimulation,
    seeds: "1-8",
    sample: "1",
    sometimes: SOMETIMES,
  });
});
