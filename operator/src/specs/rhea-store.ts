import { API_VERSION, STORE_KIND } from "../api/index.js";
import { metadataOf, type ClusterIdentity } from "./identity.js";

/**
 * Builds the operator-owned fields of a RheaStore. `drain` and `removeFirst` belong to users, and must stay out: this
 * object is applied with force whenever the live one differs.
 */
export function buildRheaStore(cluster: ClusterIdentity, name: string, ordinal: number) {
  return {
    apiVersion: API_VERSION,
    kind: STORE_KIND,
    metadata: metadataOf(cluster, name, "store", name),
    spec: { clusterName: cluster.name, ordinal },
  };
}
