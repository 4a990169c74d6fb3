/**
 * schedule: decides what should be done, and does nothing: checkers examine one region, schedulers the whole cluster,
 * requests come through the API. All are pure: a view of the cluster and the time in, proposals with reasons out.
 * Called by the service.
 */
export { OperationLimiter, limitOf } from "./operation-limiter.js";
export { contextOf, type ClusterScheduler, type ScheduleContext } from "./context.js";
export { drainStatus, unknownPeerRisk, neededVoteRisk } from "./drain-status.js";
export { planKeyspaceSplit, placementOf } from "./keyspace-splits.js";
export { planLoadSplit } from "./load-split.js";
export { isHealthyRegion } from "./move-steps.js";
export { pinChanges, type PinChange } from "./pin-changes.js";
export { isolationStoreIds, sharedByPeer, sharedDomains } from "./placement.js";
export { isSameRequest, planRequest, unknownRegion } from "./requests.js";
export type { OperationRequest } from "./requests.js";
export { RegionCursors } from "./region-cursors.js";
export { checkRegion, proposeBalance } from "./schedule.js";
export { SCHEDULERS } from "./schedulers/index.js";
export { heapShortage } from "./keyspace-loads.js";
