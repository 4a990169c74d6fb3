/**
 * scale: fault and load scenarios for the real PD with many simulated stores (bench/README.md). Only for tests and
 * `npm run bench -- scale`.
 */
export { heartbeatRound, idleModel } from "./costs.js";
export { runScenario, SCENARIOS } from "./scenarios.js";
export type { Outcome } from "./scenarios.js";
