/**
 * Runs clusters of local processes, for `npm start`, end-to-end tests and benchmarks. The package's main index has the
 * pure parts.
 */
export { inspectLocalCluster, pickPort, programsIn, startLocalCluster } from "../platforms/process/index.js";
export type { LocalCluster, LocalStatus, ProcessRow } from "../platforms/process/index.js";
export { connectKeyspaceStore } from "@rhea/resources/env-node";
