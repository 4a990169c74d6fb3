/**
 * plan: all of the operator's decisions, as a pure function. Each platform (Kubernetes or local processes) calls
 * `plan(observed, desired, now)` once per reconcile and executes the result. `health/` classifies
 * each store and each member of the placement driver (PD). Every other concern, such as scaling, replacement or
 * rollout, then plans independently in its own folder. `status/` reports the outcome.
 */
export { modeNow, plan } from "./plan.js";
export type { Plan } from "./plan.js";
export { describeStep, describeWork } from "./action.js";
export type { Action, Blocked, MemberPlacement } from "./action.js";
export type {
  AutoscaleState,
  DataVolume,
  Exits,
  Expansion,
  GatewayDeployment,
  GatewayLoad,
  GatewayPod,
  Host,
  MemberRecord,
  Observed,
  SchedulableHost,
  PdOperation,
  PdRecord,
  PdRegion,
  PdStore,
  PdView,
  ProcessState,
  SpreadAttempt,
  StoreRecord,
} from "./observed.js";
export { EXIT_DISK_LOST } from "./health/member-state.js";
export { ROLLOUT_FAILED, needsUser } from "./status/conditions.js";
export { byCause, clip, mergeRegions, summarize } from "./status/summary.js";
export { isStart } from "./placement/priority.js";
export { nextTryOf } from "./repair/processes.js";
export { hasLeft } from "./health/store-health.js";
export { FRESH_POLL_MS, START_GRACE_MS } from "./health/member-state.js";
export { describeSlowStores } from "./status/slow-stores.js";
export { mustChangeNode } from "./health/node-conflict.js";
export { COMPLETE, IMPAIRMENTS } from "./rollout/record.js";
export { gatewayTargetOf, type GatewayTarget } from "./rollout/gateways.js";
export { scaleGateways, trafficDistributionOf, type GatewayScaleState } from "./scaling/gateways.js";
export type { Component, GatewayProgress, Revision, Rollout, RolloutState } from "./rollout/record.js";
export { accessText, userFor, planAccess } from "./pd/cluster-config.js";
