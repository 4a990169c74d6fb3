/** Asks the store that leads a region to compare its replicas; looks for another leader while there is a reason to. */
import { RheaError, sleep, type Scheduler } from "@rhea/common";
import { PdMethods, VerifyMethods } from "@rhea/proto";
import type { PdClient } from "./pd-client.js";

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
   * `equal`: those that were compared are. `replaced`: a quorum agrees, and the odd replicas are out of service until PD has made new ones.
   * `disputed`: they differ and no quorum agrees, so nothing was done.
   */
  readonly verdict: "equal" | "replaced" | "disputed";
  /** Place in the region's log at which they were compared. */
  readonly index: number;
  /** Rows and their bytes, sessions of clients among them. */
  readonly rows: number;
  readonly bytes: number;
  readonly replicas: readonly ComparedReplica[];
}

/** Time between two attempts, ms. */
const PAUSE_MS = 250;
/** Attempts at a leader that stays one until the end. */
const ATTEMPTS = 40;
/** For one question to PD, ms. */
const ROUTE_TIMEOUT_MS = 10_000;

/** Compares one region. `timeoutMs`: for one comparison, which reads all of the region on every replica. */
export async function compareRegion(
  pd: PdClient,
  scheduler: Scheduler,
  regionId: number,
  timeoutMs: number,
): Promise<RegionComparison> {
  for (let attempt = 1; ; attempt++) {
    const address = await leaderAddress(pd, regionId);
    try {
      if (address === undefined) {
        throw new RheaError("LEADER_NOT_AVAILABLE", `region ${regionId}: PD knows no leader for it`);
      }
      const request = { clusterId: pd.header.clusterId, regionId };
      // The words are those of proto/rhea/verify.proto.
      return (await pd.callAt(address, VerifyMethods.Compare, request, { timeoutMs })) as RegionComparison;
    } catch (thrown) {
      const error = RheaError.from(thrown);
      const mayPass = error.retryable || error.details.retryAfterMs !== undefined;
      if (!mayPass || attempt >= ATTEMPTS) throw error;
    }
    await sleep(scheduler, PAUSE_MS);
  }
}

async function leaderAddress(pd: PdClient, regionId: number): Promise<string | undefined> {
  const request = { header: pd.header, regionId };
  const { routes, stores } = await pd.call(PdMethods.GetRegion, request, { timeoutMs: ROUTE_TIMEOUT_MS });
  const leader = routes.find(({ region }) => region?.regionId === regionId)?.leader;
  return stores.find(({ storeId }) => storeId === leader?.storeId)?.address;
}
