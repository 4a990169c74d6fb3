/** The checkers, in the order in which they check a region: the first that proposes wins. */
import type { Checker } from "../context.js";
import { locationChecker, isolateChecker } from "./location.js";
import { brokenPeerChecker } from "./broken-peer.js";
import { downStoreChecker } from "./down-store.js";
import { drainingStoreChecker } from "./draining-store.js";
import { extraPeerChecker } from "./extra-peer.js";
import { missingVoterChecker } from "./missing-voter.js";
import { missingLearnerChecker } from "./missing-learner.js";
import { mergeChecker } from "./merge.js";
import { splitSizeChecker } from "./split-size.js";

/** A region has one operation at a time, so the repair of voters comes first, and optional changes come last. */
export const CHECKERS: readonly Checker[] = [
  missingVoterChecker,
  downStoreChecker,
  brokenPeerChecker,
  drainingStoreChecker,
  extraPeerChecker,
  isolateChecker,
  splitSizeChecker,
  locationChecker,
  missingLearnerChecker,
  mergeChecker,
];
