/**
 * runtime: a small equivalent of controller-runtime, with work queue, workers, leader election, expectations, event
 * recorder and metrics. client-node has none of these. The Kubernetes platform builds its controllers from it. It knows
 * nothing of Rhea's resources.
 */
export { createController } from "./controller.js";
export { EventRecorder, type EventInput } from "./event-recorder.js";
export { Expectations } from "./expectations.js";
export { startHealthServer } from "./health-server.js";
export { LeaderElection } from "./leader-election.js";
export { createRuntimeMetrics } from "./metrics.js";
export type { RuntimeMetrics } from "./metrics.js";
export { WorkQueue } from "./work-queue.js";
