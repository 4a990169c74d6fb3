/** Mutants in watches. */
import type { TestedMutant } from "./mutant.js";

const WATCH_WORLDS = ["sim/src/watches/watch-world.test.ts", "each write once and in order"] as const;

/** The few watch simulations of `npm run test:sim` must notice each. */
export const WATCH_MUTANTS: readonly TestedMutant[] = [
  {
    name: "resumeRepeats",
    file: "client/src/watch/watch.ts",
    find: "Buffer.concat([last.key, Buffer.alloc(1)])",
    replace: "last.key",
    breaks: "a watch that resumes gets its last event again",
    test: WATCH_WORLDS,
  },
  {
    name: "splitForgetsChanges",
    file: "store/src/region/watch/region-changes.ts",
    find: "segments: [...own.segments, {",
    replace: "segments: [{",
    breaks: "the child of a split lacks the changes from before it",
    test: WATCH_WORLDS,
  },
  {
    name: "snapshotDropsChanges",
    file: "store/src/region/snapshot-load.ts",
    find: "changes?.add(value);",
    replace: "",
    breaks: "a replica that was made from a snapshot silently lacks earlier changes",
    test: WATCH_WORLDS,
  },
];
