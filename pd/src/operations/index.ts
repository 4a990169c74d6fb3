/**
 * operations: multi-step changes to regions (operators, in TiKV's PD): their steps, progress, quorum checks, and the
 * table of running and finished ones. Called by the service. It does not decide what to do (schedule/) and sends
 * nothing.
 */
export { isRequestedKind, operationFromProto, operationToProto, PRIORITY, REQUESTED_KINDS } from "./operation.js";
export type { OperationKind, OperationView, Proposal, SchedulerKind } from "./operation.js";
export { mergeBlocker, mergeOf, mergeStep } from "./merge-progress.js";
export { OperationTable } from "./operation-table.js";
export type { Influence } from "./operation-table.js";
export { isLivePeer, leaderCandidates, leaderRefusal, checkLiveMajority, checkRemovalQuorum } from "./safety.js";
export { hasCaughtUp } from "./step.js";
export type { Step } from "./step.js";
export { childrenOf, splitStep } from "./step.js";
