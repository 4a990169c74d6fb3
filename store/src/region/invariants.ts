/**
 * Checks of a replica's range and epoch before they are stored. A violation is a bug: the InvariantError stops the
 * replica, and PD replaces it. The messages name no boundary, because logs contain no keys.
 */
import { InvariantError, type KeyRange } from "@rhea/common";
import type { RangeHolder, RangeIndex } from "../base/range-index.js";
import type { RegionDescriptor } from "../format/descriptor.js";

interface Replica extends RangeHolder {
  readonly state: string;
  readonly fault: unknown;
}

const nameOf = ({ regionId, epoch }: RegionDescriptor): string =>
  `region ${regionId} (${epoch.confVer},${epoch.version})`;

/** No part of the epoch falls, and a new range has a new version. */
export function checkEpochRises(before: RegionDescriptor, after: RegionDescriptor): void {
  const isMoved = before.start !== after.start || before.end !== after.end;
  const lowestVersion = before.epoch.version + Number(isMoved);
  if (after.epoch.confVer >= before.epoch.confVer && after.epoch.version >= lowestVersion) return;
  throw new InvariantError(`${nameOf(before)} would become ${nameOf(after)}${isMoved ? " with another range" : ""}`);
}

/** The `parts` of a split or merge cover each key of `whole` once, and no other key. */
export function checkSameKeys(whole: RegionDescriptor, parts: readonly RegionDescriptor[]): void {
  const sorted = parts.toSorted((a, b) => (a.start < b.start ? -1 : 1));
  const isInPlace = ({ start, end }: KeyRange, at: number): boolean =>
    end === (sorted[at + 1]?.start ?? whole.end) && (end === "" ? at === sorted.length - 1 : start < end);
  if (sorted[0]?.start === whole.start && sorted.every(isInPlace)) return;
  throw new InvariantError(`${nameOf(whole)} does not have the same keys as ${sorted.map(nameOf).join(" and ")}`);
}

/**
 * No replica but `owners` has a key of `descriptor`. A failed replica may have an outdated range, and one that awaits
 * its snapshot has only claimed its own.
 */
export function checkNoOverlap<R extends Replica>(
  ranges: RangeIndex<R>,
  descriptor: RegionDescriptor,
  owners: readonly R[],
): void {
  const other = ranges
    .overlapping(descriptor)
    .find((replica) => replica.state === "live" && replica.fault === undefined && !owners.includes(replica));
  if (other !== undefined)
    throw new InvariantError(`${nameOf(descriptor)} overlaps ${nameOf(other.descriptor)} on this store`);
}
