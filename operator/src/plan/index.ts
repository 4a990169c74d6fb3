/**
 * plan: the operator's decisions, pure. `plan(observed, desired, now)` is called by every platform in its loop (observe, plan,
 * execute); it does no I/O, keeps no state and never waits. `judge` and `judge-pd` say what each store and PD member is; then each concern
 * decides alone: `pd-members`, `processes`, `cluster-config`, `replacement`, `scale` (with `drains`, `victim`), `rollout` (with
 * `pd-rollout`), `cordon`, `autoscale`, `disruptions`; `status` and `conditions` tell. `simulation` is a cluster on paper for the tests.
 */
export { plan } from "./plan.js";
export type { Plan } from "./plan.js";
export { describeStep } from "./action.js";
export type { Action, Blocked, StorePlacement } from "./action.js";
export type {
  AutoscaleState,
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
export { EXIT_DISK_LOST } from "./member-state.js";
export { describeBlocked } from "./conditions.js";
export { hasLeft } from "./store-health.js";
export { JUST_POLLED_MS } from "./member-state.js";
