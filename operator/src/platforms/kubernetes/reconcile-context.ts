import type { Observed, Plan } from "../../plan/index.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { PlatformDeps } from "./deps.js";
import type { ReconcilerState } from "./reconciler-state.js";
import type { Times } from "./times.js";
import type { Writer } from "./writer.js";

/** One pass over one cluster, once it has looked and planned: what all its further steps work with. */
export interface ReconcileContext {
  readonly deps: PlatformDeps;
  readonly memory: ReconcilerState;
  /** Of the moment of the look. */
  readonly times: Times;
  readonly objects: ClusterObjects;
  readonly observed: Observed;
  readonly plan: Plan;
  readonly writer: Writer;
}
