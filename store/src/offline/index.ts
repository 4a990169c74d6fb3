/**
 * offline: what tools need to look into the directory of a store that does not run. Called by `rheactl offline`; it
 * changes nothing there.
 */
export { readProcedures } from "../env-node/read-procedures.js";
export { lockStoppedStore } from "../env-node/stopped-store.js";
export { checkStoppedData, listStoppedRegions, withStoppedData } from "../env-node/stopped-data.js";
export type { ReadGroups, StoppedReplica } from "../env-node/stopped-data.js";
export type { Finding } from "../inspect/findings.js";
export type { StoppedRegion } from "../inspect/stopped-regions.js";
