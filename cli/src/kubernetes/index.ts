/**
 * kubernetes: `kubectl rhea`. Reads the operator's objects, asks the operator for changes by changing those objects,
 * and carries `rheactl`'s commands through a tunnel. Called by `bin/kubectl-rhea.ts`. It leaves pods and volumes to the
 * operator, except that `recover` deletes those of a PD that has lost its quorum.
 */
export type { KubeAccess } from "./cluster-objects.js";
export type { KubeChoice } from "./context.js";
export { runPlugin } from "./plugin.js";
export { openServiceSocket } from "./service-proxy.js";
