/**
 * cluster: what PD knows, in memory: regions ordered by key, stores, pinned learners, settings, the id window. Pure
 * structures; the service changes them on the event loop, everything else reads {@link ClusterView}. No clock, no I/O,
 * no decision.
 */
export { createCluster } from "./cluster.js";
export type { Cluster, ClusterView } from "./cluster.js";
export type { SplitGroup } from "./split-groups.js";
export { IdWindow } from "./ids.js";
export {
  domainShortage,
  isolationProblem,
  isolationRefusal,
  locationLabelsOf,
  voterInSameDomain,
} from "./isolation.js";
export { isInKeyspaceRange, keyspaceMergeBlocker, keyspaceOf } from "./keyspaces.js";
export { learnersOf, pinnedLearners, surplusLearners, wantedLearners } from "./learners.js";
export { pinsFromProto, pinsToProto, withPin } from "./pins.js";
export type { KeyRange } from "./pins.js";
export { regionScore } from "./region-map.js";
export {
  sharedBoundary,
  describeRegion,
  descriptorOf,
  isJoint,
  isVoter,
  peerById,
  peerOnStore,
  pendingSince,
  rangeCovers,
  rangesOverlap,
  regionFromProto,
  regionToProto,
  votersOf,
} from "./region.js";
export type { RegionDescriptor, RegionPeer, RegionView } from "./region.js";
export {
  DEFAULT_SETTINGS,
  MIN_DISCONNECTED_MS,
  SETTING_KEYS,
  sanitizeOverrides,
  mergeSettings,
  mergeUpdates,
  clampTimeouts,
  settingsFrom,
  settingsToProto,
} from "./settings.js";
export type { ClusterSettings } from "./settings.js";
export {
  identityFromProto,
  isBusyStore,
  avoidsLeaders,
  isEvictingLeaders,
  isStalled,
  isLiveStore,
  stateForWire,
  storeFromRecord,
  storeToPublicProto,
  storeHealth,
  storeToProto,
  storeToRecord,
} from "./store.js";
export type { StoreIdentity, DesiredStoreState, StoreView } from "./store.js";
export { currentLatency, nextSlowStates, reportedSlowCause, type SlowState } from "./slow-stores.js";
