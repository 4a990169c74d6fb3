/** Mutants in timestamps. */
import type { TestedMutant } from "./mutant.js";

const WORLDS = ["sim/src/timestamps/timestamp-world.test.ts", "above all that were received before it"] as const;
const ORACLE = "pd/src/timestamps/oracle.ts";
const ORACLE_TEST = "pd/src/timestamps/oracle.test.ts";

/**
 * The few timestamp simulations of `npm run test:sim` must notice each, or a test of the races that they seldom meet.
 */
export const TIMESTAMP_MUTANTS: readonly TestedMutant[] = [
  {
    name: "startsAtOwnClock",
    file: ORACLE,
    find: "if (recordedMs !== this.#ownEndMs) this.#hybridClock.skipTo(recordedMs);",
    replace: "",
    breaks: "a new PD leader starts its timestamps inside the window of the last one",
    test: WORLDS,
  },
  {
    name: "windowOnlyOnce",
    file: ORACLE,
    find: "this.#hybridClock.lastMsOf(count) >= this.#ownEndMs",
    replace: "this.#ownEndMs === 0",
    breaks: "timestamps are given out beyond the recorded window",
    test: WORLDS,
  },
  {
    name: "storeForgetsWindow",
    file: "store/src/pd-client/timestamp-cache.ts",
    find: "this.#file.save(endMs);",
    replace: "",
    breaks: "timestamps go back when the whole site restarts without PD's records",
    test: WORLDS,
  },
  {
    name: "timestampsBeforeStores",
    file: "pd/src/service/timestamps-api.ts",
    find: "pd.sessions.size === 0 && pd.nowMs()",
    replace: "false && pd.nowMs()",
    breaks: "a PD on an old copy of its records gives out timestamps before a store can tell it",
    test: WORLDS,
  },
  {
    name: "roundUnconfirmed",
    file: ORACLE,
    find: "await metadata.confirmLeadership();",
    replace: "",
    breaks: "a deposed PD leader goes on giving out timestamps",
    test: [ORACLE_TEST, "once another has taken over"],
  },
  {
    name: "countsPushTime",
    file: ORACLE,
    find: "!this.#hybridClock.hasCapacityFor(count)",
    replace: "false",
    breaks: "a client pushes timestamps into the future",
    test: [ORACLE_TEST, "push time more than"],
  },
];
