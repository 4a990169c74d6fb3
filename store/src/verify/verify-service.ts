/**
 * The RPCs for replica consistency checks: digests for a region's leader, and whole comparisons for `rheactl verify`.
 */
import type { RpcServer } from "@rhea/common";
import { VerifyMethods } from "@rhea/proto";
import type { Comparisons } from "./comparisons.js";

export function addVerifyService(server: RpcServer, comparisons: Comparisons): void {
  server.unary(VerifyMethods.Digest, async (request) => comparisons.digest(request));
  server.unary(VerifyMethods.Compare, async ({ clusterId, regionId, isUnthrottled }) => {
    comparisons.requireCluster(clusterId);
    const { position: place, ...comparison } = await comparisons.compare(regionId, isUnthrottled);
    return { ...comparison, index: place.index };
  });
}
