/**
 * rebuild: recovery of PD's metadata after it was lost or rolled back: detection (evidence), the stores' reports, and
 * the state reconstructed from them (rebuild-plan). Nothing is written here; the service does that once an
 * administrator confirms.
 */
export { findLossEvidence, classifyStore } from "./evidence.js";
export { rebuildPlanToProto } from "./rebuild-plan-to-proto.js";
export { ID_MARGIN, isIncomplete, findUnrelatedStores, planRebuild } from "./rebuild-plan.js";
export type { RebuildPlan } from "./rebuild-plan.js";
export { StoreReports } from "./store-reports.js";
