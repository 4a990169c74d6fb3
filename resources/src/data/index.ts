/**
 * data: applies RheaData objects, for the Kubernetes controller, local clusters and `rheactl apply`. `plan.ts` decides
 * without I/O, and `sync.ts` runs it against a `DataStore`. Callers decide whether an object may reach its store, and
 * when to sync.
 */
export { declarationOf } from "./declaration.js";
export { DataConnections, type StoreAddress } from "./connections.js";
export { nativeStore } from "./native-store.js";
export { dataObjectsAt, dataOwners, managerIn, mayHoldSecrets } from "./owners.js";
export { describePlan, type Change, type DataPlan, type DesiredData } from "./plan.js";
export { CLI_MANAGER, recordPrefixOf, type DataRef } from "./records.js";
export type { Refusal } from "./refusal.js";
export { RuleChecker, describeViolations } from "./rule-checker.js";
export type { DataStore, KeyspaceTarget, Transaction } from "./store.js";
export { previewData, syncData } from "./sync.js";
export { claimPrefix, claimedPrefixes, type ClaimResult, type ClaimRule } from "./team-prefix.js";
