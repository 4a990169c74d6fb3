/**
 * Pinned learners: read replicas that an administrator added on a specific store. They are recorded as key ranges per
 * store, so they survive region splits and rebuilt peers.
 */
import { fromLatin1, toLatin1 } from "@rhea/common";
import type { StoreLearners, StoreLearnersInit } from "@rhea/proto";
import { rangesOverlap, type RegionDescriptor } from "./region.js";

/** Has the field names of PD's region records, so that a region can be passed as a range. */
export type KeyRange = Pick<RegionDescriptor, "startKey" | "endKey">;

/** Read access to {@link PinTable}. */
export type PinsView = Pick<PinTable, "of" | "has" | "storesOf">;

const NONE: readonly never[] = [];

/** Invariant: the ranges of a store are in key order, and neither overlap nor touch. */
export class PinTable {
  readonly #byStore = new Map<number, readonly KeyRange[]>();

  of(storeId: number): readonly KeyRange[] {
    return this.#byStore.get(storeId) ?? NONE;
  }

  has(storeId: number, region: KeyRange): boolean {
    return this.of(storeId).some((range) => rangesOverlap(range, region));
  }

  /** The stores on which the region is pinned, whether they have a peer of it or not. */
  storesOf(region: KeyRange): readonly number[] {
    return this.#byStore.size === 0 ? NONE : [...this.#byStore.keys()].filter((storeId) => this.has(storeId, region));
  }

  set(storeId: number, ranges: readonly KeyRange[]): void {
    if (ranges.length === 0) this.#byStore.delete(storeId);
    else this.#byStore.set(storeId, ranges);
  }
}

/**
 * A store's ranges after `range` was pinned or unpinned. `ranges` must not be modified: it is the table's own array,
 * and the change is only planned at this point.
 */
export function withPin(ranges: readonly KeyRange[], range: KeyRange, isPinned: boolean): readonly KeyRange[] {
  const { startKey, endKey } = range;
  const parts = ranges.flatMap((old) => {
    if (!rangesOverlap(old, range)) return [old];
    const isLonger = endKey !== "" && (old.endKey === "" || endKey < old.endKey);
    return [
      ...(old.startKey < startKey ? [{ startKey: old.startKey, endKey: startKey }] : []),
      ...(isLonger ? [{ startKey: endKey, endKey: old.endKey }] : []),
    ];
  });
  if (isPinned) parts.push({ startKey, endKey });
  const joined: KeyRange[] = [];
  for (const part of parts.sort((a, b) => (a.startKey < b.startKey ? -1 : 1))) {
    const before = joined.at(-1)?.endKey === part.startKey ? joined.pop() : undefined;
    joined.push({ startKey: (before ?? part).startKey, endKey: part.endKey });
  }
  return joined;
}

export function pinsToProto(storeId: number, ranges: readonly KeyRange[]): StoreLearnersInit {
  const pinned = ranges.map(({ startKey, endKey }) => ({ startKey: fromLatin1(startKey), endKey: fromLatin1(endKey) }));
  return { storeId, pinned };
}

export function pinsFromProto({ pinned }: StoreLearners): readonly KeyRange[] {
  return pinned.map(({ startKey, endKey }) => ({ startKey: toLatin1(startKey), endKey: toLatin1(endKey) }));
}
