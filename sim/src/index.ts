/**
 * sim: deterministic simulations for tests. `runWorld(seed)` runs the real client, store engine, raft host and log of several stores in one
 * process on virtual time, with faults, and checks what it saw; `cluster/` adds the operator and a model of Kubernetes.
 * Called by tests and by the campaign (`sim/README.md`); never by products.
 */
export { openClientWorld } from "./client/testing/plain-world.js";
export { runWorld } from "./world/sim-world.js";
export type { WorldOptions, WorldReport } from "./world/sim-world.js";
