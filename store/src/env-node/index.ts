/** Node's side of the store, for packages that embed the engine: classic-level. */
export { openLevelKv } from "./leveldb-engine.js";
export { logRepair } from "./leveldb/repair-log.js";
export { openLockedMemoryKv, openStoreKv } from "./open-kv.js";
export { readProcedures } from "./read-procedures.js";
export { processUsage } from "./process-usage.js";
export { hasPinnedData } from "./stopped-data.js";
