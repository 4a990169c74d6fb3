import type { RegionSummary } from "../../cluster/regions.js";

/** A healthy region with a voter on each of `stores`. */
export function region({ start = "", end = "", reads = 0, stores = [1, 2, 3] }): RegionSummary {
  return {
    regionId: 1,
    start,
    end,
    keyspace: undefined,
    leaderStoreId: 1,
    replicas: stores.map((storeId) => ({ storeId, isVoter: true, isDown: false, isPending: false })),
    health: "healthy",
    isolationProblem: "",
    bytes: 0,
    keys: 0,
    perSecond: { keysRead: reads, keysWritten: 0, bytesRead: 0, bytesWritten: 0 },
  };
}
