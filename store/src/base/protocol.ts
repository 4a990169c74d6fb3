/** The check of the cluster id that all RPC services of a store share. */
import { RheaError } from "@rhea/common";
import type { StoreEngineOptions } from "./api.js";

/**
 * Returns an error if the client names another cluster. ID 0 is accepted: such a client learns the ID from the
 * response.
 */
export function clusterMismatch(
  named: number,
  { clusterId, storeId }: Pick<StoreEngineOptions, "clusterId" | "storeId">,
): RheaError | undefined {
  if (named === 0 || named === clusterId) return undefined;
  return new RheaError(
    "CLUSTER_MISMATCH",
    `store ${storeId} of cluster ${clusterId} answers here, but cluster ${named} was expected: the address is out of date`,
  );
}

/** Throws what {@link clusterMismatch} finds. */
export function requireCluster(named: number, own: Pick<StoreEngineOptions, "clusterId" | "storeId">): void {
  const mismatch = clusterMismatch(named, own);
  if (mismatch !== undefined) throw mismatch;
}
