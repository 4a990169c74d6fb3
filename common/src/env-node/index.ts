/** Node's implementations of the injected environment. Imported by process mains, `env-node` folders and tests only. */
export { keepAliveScheduler, nodeClock, nodeRng, nodeScheduler, onCollected } from "./time.js";
export { nodeDisk } from "./disk.js";
export { adaptLogger, type LevelLogger } from "./application-logger.js";
export { createLogger } from "./log.js";
export type { ProcessLogger } from "./log.js";
export { lockDirectory, type DirectoryLock } from "./directory-lock.js";
export { readProcessConfig } from "./process-config.js";
export { runMain } from "./run-main.js";
export type { MainContext } from "./run-main.js";
export { withDualStack } from "./dual-stack.js";
export { listenOn } from "./listen.js";
export { expandHome, readTextFile, readUserFile } from "./user-files.js";
export { freeGradually } from "./free-gradually.js";
export { openAuditLog, type ProcessAuditLog } from "./audit-log.js";
export { maxOpenFiles } from "./open-files.js";
export { requireNode } from "./node-version.js";
export { MAX_FORCED_HEAP_BYTES, exposeGc, freeBuffersEarly, limitHeapGrowth } from "./buffer-gc.js";
export { bypassesProxy } from "./no-proxy.js";
