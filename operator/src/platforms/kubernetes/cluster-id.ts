/** Which id a cluster has. Processes of different clusters never speak with each other, whatever addresses they are given. */
import { createHash } from "node:crypto";
import { clusterIdFrom } from "@rhea/common";
import type { PersistentVolumeClaim } from "../../kube/index.js";
import {
  legacyClusterId,
  isCopiedFrom,
  namedClusterId,
  namedOriginals,
  type ClusterIdentity,
} from "../../specs/index.js";
import type { RheaClusterObject } from "./deps.js";

/**
 * Finds out the cluster's id. It stands in the status, and on every volume claim: so a cluster that is made again under its name goes on with
 * the volumes that were kept, and one without any is a new one. Claims that do not say come from versions that took the id from the
 * place; who restores volumes by hand names it on the RheaCluster. The id of a new cluster comes from its uid, which the API server draws:
 * there is no moment in which it is drawn and not yet kept.
 *
 * Claims that were restored into another namespace are copies: what is in them knows where the original's processes are, so it gets an id of its
 * own, and `copyOf` names the ones that it still bears.
 *
 * @param claims those that are this cluster's, without any that is about to go
 */
export function clusterIdOf(
  cluster: RheaClusterObject,
  claims: readonly PersistentVolumeClaim[],
): Pick<ClusterIdentity, "clusterId" | "copyOf"> {
  const { name = "", namespace = "", uid = "" } = cluster.metadata ?? {};
  const copies = claims.filter((claim) => isCopiedFrom(claim, { namespace, name }));
  const originals = [
    ...copies.flatMap((claim) => namedClusterId(claim) ?? []),
    ...[cluster, ...claims].flatMap(namedOriginals),
  ];
  const known = [cluster.status?.clusterId, ...claims.map(namedClusterId), namedClusterId(cluster)].find(
    (id) => id !== undefined && !originals.includes(id),
  );
  const isOfEarlierVersion = claims.length > 0 && originals.length === 0;
  const drawn = () => clusterIdFrom(createHash("sha256").update(uid).digest());
  const clusterId = known ?? (isOfEarlierVersion ? legacyClusterId(namespace, name) : drawn());
  return { clusterId, ...(originals.length === 0 ? {} : { copyOf: [...new Set(originals)] }) };
}
