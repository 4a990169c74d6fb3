/** One region as the client knows it: its key range, epoch and replicas. */
import { isInRange, type RegionDetail } from "@rhea/common";
import { FIRST_PLACEHOLDER_ID, PeerRole, type Region } from "@rhea/proto";

export interface Replica {
  readonly storeId: number;
  /** Learners can neither lead nor vote; they are asked last. */
  readonly isLearner: boolean;
}

/**
 * A region's range, epoch and replicas. Immutable: a newer epoch is a new object, so the object itself is the eviction
 * token that says which version of the entry an attempt was made with.
 */
export interface Route {
  readonly regionId: number;
  /** Latin-1, inclusive. */
  readonly start: string;
  /** Latin-1, exclusive; empty means no upper bound. */
  readonly end: string;
  readonly confVer: number;
  readonly version: number;
  readonly replicas: readonly Replica[];
}

/** No store has this region, so a store checks an operation for it against the caller's grants, and never runs it. */
export const PLACEHOLDER_ROUTE: Route = {
  regionId: FIRST_PLACEHOLDER_ID,
  start: "",
  end: "",
  confVer: 0,
  version: 0,
  replicas: [],
};

/** Turns a region of a message or of an error into a route. */
export function toRoute(region: Region | RegionDetail): Route {
  return {
    regionId: region.regionId,
    start: Buffer.from(region.startKey).toString("latin1"),
    end: Buffer.from(region.endKey).toString("latin1"),
    confVer: region.epoch?.confVer ?? 0,
    version: region.epoch?.version ?? 0,
    replicas: region.peers.map((peer) => ({
      storeId: peer.storeId,
      isLearner: peer.role === PeerRole.LEARNER,
    })),
  };
}

/** Whether `key` (Latin-1) lies in the region. */
export function covers(route: Route, key: string): boolean {
  return isInRange(key, route.start, route.end);
}

/** Whether `a` has a later epoch than `b`. The regions must be the same or overlap. */
export function isNewer(a: Route, b: Route): boolean {
  return a.version !== b.version ? a.version > b.version : a.confVer > b.confVer;
}
