/** The checkers, in the order in which they look at a region: the first that proposes wins. */
import type { Checker } from "../context.js";
import { betterPlaceChecker, isolateChecker } from "./better-place.js";
import { brokenPeerChecker } from "./broken-peer.js";
import { downStoreChecker } from "./down-store.js";
import { drainingStoreChecker } from "./draining-store.js";
import { extraPeerChecker } from "./extra-peer.js";
import { makeUpChecker } from "./make-up.js";
import { makeUpLearnerChecker } from "./make-up-learner.js";
import { mergeChecker } from "./merge.js";
import { splitSizeChecker } from "./split-size.js";

export const CHECKERS: readonly Checker[] = [
  makeUpChecker,
  downStoreChecker,
  brokenPeerChecker,
  drainingStoreChecker,
  extraPeerChecker,
  isolateChecker,
  splitSizeChecker,
  betterPlaceChecker,
  makeUpLearnerChecker,
  mergeChecker,
];
