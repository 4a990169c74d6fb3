/**
 * load: the load generator and latency histogram, for `rheactl bench` and this repository's benchmarks. It runs on the
 * real clock, and is independent of the workload.
 */
export { Latencies } from "./latencies.js";
export { generateLoad, runLoad } from "./run-load.js";
export type { Load, LoadResult, Operation } from "./run-load.js";
export { createValues } from "./values.js";
