/** Mutants of region merges, which merge simulations look for. */
import type { Mutant } from "./mutant.js";

const APPLY = "store/src/region/apply/standalone.ts";

export const MERGE_MUTANTS: readonly Mutant[] = [
  {
    name: "frozenSourceServes",
    file: "store/src/region/region.ts",
    find: "get isFrozen(): boolean {",
    replace: "get isFrozen(): boolean {\n    if (this.regionId > 0) return false;",
    breaks: "the source of a merge goes on taking writes, which some of its replicas are taken over without",
    profile: "merges",
    caughtWithin: 20,
  },
  {
    name: "listPartTakenForRetry",
    file: "store/src/sessions/region-sessions.ts",
    find: "if (parts.length === 1) return parts;",
    replace: "if (parts.length > 0) return parts;",
    breaks: "a merged region takes the second part of a divided list for a repetition of the first",
    profile: "merges",
    caughtWithin: 10,
  },
  {
    name: "mergeIgnoresSourceVersion",
    file: "store/src/region/merge/rules.ts",
    find: "Math.max(target.epoch.version, source.epoch.version) + 1",
    replace: "target.epoch.version + 1",
    breaks: "a merged region may have a lower version than its source, so that it counts as the older one",
    profile: "merges",
    caughtWithin: 10,
  },
  {
    name: "splitMeetsMerge",
    file: APPLY,
    find: "region.mergeState !== undefined && command.kind === CommandKind.CMD_SPLIT",
    replace: "region.regionId < 0",
    also: [
      {
        file: "store/src/pd-client/step-executor.ts",
        find: "internal.mergeState !== undefined && step.kind",
        replace: "internal.mergeState !== undefined && step.kind !== StepKind.SPLIT && step.kind",
      },
    ],
    breaks: "a region splits while it is bound by a merge, and then takes in what is no longer its neighbour",
    profile: "merges",
    caughtWithin: 40,
  },
];
