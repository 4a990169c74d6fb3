/**
 * sim: deterministic simulations for tests. `runSimulation(seed)` runs the real client, store engine, raft host and log
 * of several stores in one process on virtual time, with faults, and checks what it saw; `cluster/` adds the operator
 * and a model of Kubernetes. Called by tests and by the campaign (`sim/README.md`); never by products.
 */
export { openClientSimulation } from "./client/testing/timed-simulation.js";
export { runSimulation } from "./world/store-simulation.js";
export type { SimulationOptions, SimulationReport } from "./world/store-simulation.js";
