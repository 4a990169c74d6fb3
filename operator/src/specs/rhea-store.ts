import { API_VERSION, STORE_KIND } from "../api/index.js";
import { metadataOf, type ClusterIdentity } from "./identity.js";

/** Builds the parts of a RheaStore that the operator says; `drain` and `removeFirst` belong to users and are never in it. */
export function buildRheaStore(cluster: ClusterIdentity, name: string, ordinal: number) {
  return {
    apiVersion: API_VERSION,
    kind: STORE_KIND,
    metadata: metadataOf(cluster, name, "store", name),
    spec: { clusterName: cluster.name, ordinal },
  };
}
