/**
 * operator: keeps Rhea clusters as their RheaCluster objects describe them. Here are the pure parts, for tools and the simulator:
 * reading and checking a cluster file, and the plan. `@rhea/operator/env-node` runs clusters of local processes.
 */
export { API_VERSION, KIND, RULE_CASES, STORE_KIND, parseClusterFile, resolveCluster } from "./api/index.js";
export type {
  Condition,
  DesiredCluster,
  PlannedAction,
  RheaCluster,
  RheaClusterSpec,
  RheaClusterStatus,
  RheaStore,
  RheaStoreSpec,
  RheaStoreStatus,
  RuleCase,
  StoreStatus,
} from "./api/index.js";
export { plan, type Observed, type Plan } from "./plan/index.js";
export { createCa, describeCertificate, issue, type KeyPair } from "./certificates/index.js";
