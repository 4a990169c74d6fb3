/**
 * The operator's door to the machine: local clusters of processes. Used by `npm start`, the smoke test and the benchmarks. Pure parts are
 * in the index of the package.
 */
export { pickPort, startLocalCluster } from "../platforms/process/index.js";
export type { LocalCluster, LocalStatus, ProcessRow } from "../platforms/process/index.js";
