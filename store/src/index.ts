/**
 * store: the region engine (raft groups over one ordered key-value engine) and the store process. PD embeds the engine
 * for its metadata; the simulator runs it on a virtual environment. Node's implementations (classic-level) are
 * `@rhea/store/env-node`.
 */
export { FEATURE_LEVEL, handlerNameProblem } from "@rhea/proto";
export { openStoreEngine } from "./engine/open-engine.js";
export type {
  InitialRegion,
  Invocation,
  InvocationListener,
  MissedRange,
  Procedure,
  RegionHandle,
  StoreEngine,
  StoreEngineOptions,
  StoreEnvironment,
} from "./base/api.js";
export { descriptorFromProto, descriptorToProto, type RegionDescriptor } from "./format/descriptor.js";
export { openMemoryKv } from "./kv/memory-engine.js";
export type { KvEngine } from "./kv/engine.js";
export { compileProcedures } from "./procedures/compile.js";
export { STORE_CONFIG, type StoreConfig } from "./process/config.js";
export type { FakePd } from "./process/fake-pd.js";
export { identityIn } from "./process/recorded-identity.js";
export { startStore, type RunningStore } from "./process/start-store.js";
export { isEngineDamage } from "./process/replace-damaged.js";
export { superviseStore } from "./process/supervise.js";
export { auditedNet } from "./audit/audited-net.js";
export { differences } from "./region/verify/digest.js";
export { digestRegion } from "./region/verify/digest-region.js";
export { leaderlessRegions, readiness, type HealthCheck } from "./status/health.js";
export { watchLoopLag } from "./status/loop-lag.js";
export { createStoreMetrics, type HandlerOutcome } from "./status/metrics.js";
