/** scale: large virtual clusters on the real PD, and what befalls them (docs/performance.md). For tests and `npm run bench -- scale`; no program contains it. */
export { heartbeatRound, restingModel } from "./costs.js";
export { runScenario, SCENARIOS } from "./scenarios.js";
export type { Outcome } from "./scenarios.js";
