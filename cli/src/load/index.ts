/**
 * load: the loop that keeps calls going and the histogram of their times. Used by `rheactl bench` and by the benchmarks of this repository.
 * It runs on the real clock, and knows nothing of what a call does.
 */
export { Latencies } from "./latencies.js";
export { keepCalling, runLoad } from "./run-load.js";
export type { Load, LoadResult, Operation } from "./run-load.js";
export { createValues } from "./values.js";
