/** Reads the stores from PD, and applies their liveness to the regions. */
import type { Admin, CallOptions, StoreInfo } from "@rhea/client";
import { isLive } from "@rhea/proto";
import type { RegionSummary } from "./regions.js";

export interface StoreScan {
  readonly stores: readonly StoreInfo[];
  /** PD's leader is new or was paused, and has not heard from every store, so it may misjudge their health. */
  readonly awaitsStores: boolean;
}

export async function scanStores(admin: Admin, options: CallOptions = {}): Promise<StoreScan> {
  const stores = await admin.stores(options);
  if (stores.every((info) => info.stats !== null && isLive(info))) return { stores, awaitsStores: false };
  if ((await admin.clusterInfo(options)).awaitsStores) return { stores, awaitsStores: true };
  // The wait may have ended between the two calls.
  return { stores: await admin.stores(options), awaitsStores: false };
}

export function hasQuorumWithout({ replicas }: RegionSummary, isLost: (storeId: number) => boolean): boolean {
  const voters = replicas.filter(({ isVoter }) => isVoter);
  return voters.filter(({ isDown, storeId }) => !isDown && !isLost(storeId)).length > voters.length / 2;
}

/** Marks the replicas on failed stores as down. While PD awaits its stores, every region's health is unknown. */
export function applyLiveness(
  regions: readonly RegionSummary[],
  { stores, awaitsStores }: StoreScan,
): readonly RegionSummary[] {
  if (awaitsStores)
    return regions.map((region) => ({
      ...region,
      replicas: region.replicas.map((replica) => ({ ...replica, isDown: false })),
      health: "unknown",
      isolationProblem: "",
    }));
  const failed = new Set(stores.filter((info) => !isLive(info)).map(({ store }) => store?.storeId));
  if (failed.size === 0) return regions;
  return regions.map((region) => {
    if (!region.replicas.some(({ storeId }) => failed.has(storeId))) return region;
    const withQuorum = region.health === "disk full" ? region.health : "under-replicated";
    return {
      ...region,
      replicas: region.replicas.map((replica) =>
        failed.has(replica.storeId) ? { ...replica, isDown: true } : replica,
      ),
      health: hasQuorumWithout(region, (storeId) => failed.has(storeId)) ? withQuorum : "no quorum",
    };
  });
}
