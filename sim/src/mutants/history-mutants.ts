/** Mutants in the history of keys. */
import type { TestedMutant } from "./mutant.js";

const MODEL = ["sim/src/history/history-world.test.ts", "agrees with a model"] as const;
const CONCURRENT = ["sim/src/history/concurrent-history.test.ts", "tears no transaction"] as const;

export const HISTORY_MUTANTS: readonly TestedMutant[] = [
  {
    name: "rangeDeletionLosesVersions",
    file: "store/src/region/delete-range.ts",
    find: "writeRevision(region, state, rows, undefined, history);",
    replace: "writeRevision(region, state, rows, undefined, history?.slice(1));",
    breaks: "a range deletion loses the version of its first key",
    test: MODEL,
  },
  {
    name: "childWithoutPolicy",
    file: "store/src/region/split.ts",
    find: "[POLICIES]: dividePolicies,",
    replace: "[POLICIES]: undefined,",
    breaks: "the child of a split keeps no history",
    test: MODEL,
  },
  {
    name: "resolveTakesItsOwnTime",
    file: "store/src/region/history/recorder.ts",
    find: "origin: committed ?? this.#origin,",
    replace: "origin: this.#origin,",
    breaks: "a transaction has another time in each of its regions",
    test: CONCURRENT,
  },
  {
    name: "resolveLeavesNoVersion",
    file: "store/src/region/history/key-write.ts",
    find: 'if (kind === "intent" || changesNothing(write)) {',
    replace: 'if (kind !== "write" || changesNothing(write)) {',
    breaks: "a transaction's write in another region loses its version",
    test: CONCURRENT,
  },
  {
    name: "readOfOpenTime",
    file: "store/src/region/history/close-time.ts",
    find: "if (atMs === null) return false;",
    replace: "if (atMs === null || clock !== undefined) return false;",
    breaks: "a read as of a time does not wait until that time has passed",
    test: CONCURRENT,
  },
];
