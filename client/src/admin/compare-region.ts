/**
 * The consistency check behind `admin.compareRegion`: asks the region's leader to compare its replicas, and retries
 * across leader changes.
 */
import { RheaError, sleep, type Scheduler } from "@rhea/common";
import { PdMethods, VerifyMethods } from "@rhea/proto";
import type { PdClient, WithTimeout } from "./pd-client.js";

export interface ComparedReplica {
  readonly peerId: number;
  readonly storeId: number;
  /** `damaged`: a row fails its checksum. `silent`: it was not compared. */
  readonly state: "equal" | "differs" | "damaged" | "silent";
  /** What is wrong with it; empty if equal. */
  readonly message: string;
}

/** What a comparison of a region's replicas found. */
export interface RegionComparison {
  readonly regionId: number;
  /**
   * `equal`: all compared replicas match. `replaced`: a quorum matches, and the divergent replicas are out of service
   * until PD replaces them. `disputed`: no quorum matches, so nothing was done.
   */
  readonly verdict: "equal" | "replaced" | "disputed";
  /** The log index at which they were compared. */
  readonly index: number;
  /** The number and size of the rows, including client sessions. */
  readonly rows: number;
  readonly bytes: number;
  readonly replicas: readonly ComparedReplica[];
}

/** Time between two attempts, ms. */
const PAUSE_MS = 250;
/** An attempt fails if the leader changes during the comparison. */
const ATTEMPTS = 40;
/** Timeout of one route lookup. */
const ROUTE_TIMEOUT_MS = 10_000;

/** Compares one region. `timeoutMs`: for one comparison, which reads all of the region on every replica. */
export async function compareRegion(
  pd: PdClient,
  scheduler: Scheduler,
  regionId: number,
  { isUnthrottled, ...options }: ReturnType<WithTimeout> & { readonly isUnthrottled?: boolean | undefined },
): Promise<RegionComparison> {
  for (let attempt = 1; ; attempt++) {
    const address = await leaderAddress(pd, regionId, { ...options, timeoutMs: ROUTE_TIMEOUT_MS });
    try {
      if (address === undefined) {
        throw new RheaError("LEADER_NOT_AVAILABLE", `region ${regionId}: PD knows no leader for it`);
      }
      const request = { clusterId: pd.header.clusterId, regionId, isUnthrottled };
      // proto/rhea/verify.proto defines the values of the string fields.
      return (await pd.callAt(address, VerifyMethods.Compare, request, options)) as RegionComparison;
    } catch (thrown) {
      const error = RheaError.from(thrown);
      const isRetryable = error.retryable || error.details.retryAfterMs !== undefined;
      if (!isRetryable || attempt >= ATTEMPTS) throw error;
    }
    await sleep(scheduler, PAUSE_MS);
  }
}

async function leaderAddress(
  pd: PdClient,
  regionId: number,
  options: ReturnType<WithTimeout>,
): Promise<string | undefined> {
  const request = { header: pd.header, regionId };
  const { routes, stores } = await pd.call(PdMethods.GetRegion, request, options);
  const leader = routes.find(({ region }) => region?.regionId === regionId)?.leader;
  return stores.find(({ storeId }) => storeId === leader?.storeId)?.address;
}
