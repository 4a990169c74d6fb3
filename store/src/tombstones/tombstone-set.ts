/**
 * Decides which rows a store's range tombstones hide. All keys are engine keys.
 *
 * A tombstone hides the rows in its range that were written at or before its revision. A key's revisions only rise, so
 * later writes stay visible. A tombstone's `end` is never empty, so ends compare as plain strings.
 */
import { firstWhere, intersection, overlaps, subtractRanges, type KeyRange } from "@rhea/common";
import type { TombstoneRecord } from "../format/range-tombstone.js";
import { decodeEnvelope, revisionOf } from "../format/value-envelope.js";
import { byStart } from "../kv/range-set.js";
import type { WrittenKeys } from "./written-keys.js";

export interface Tombstone extends TombstoneRecord {
  /** Kept only in memory. Absent: any key may have a newer row. */
  readonly written?: WrittenKeys;
}

/** Whether the tombstone that covers a key hides it, whatever its row is. */
export const hidesKey = ({ written }: Tombstone, key: string): boolean => written?.mayHave(key) === false;

/** Whether the tombstone that covers a row hides it. */
export function hidesRow(tombstone: Tombstone, key: string, envelope: Buffer): boolean {
  if (hidesKey(tombstone, key)) return true;
  try {
    if (revisionOf(envelope) > tombstone.revision) return false;
    decodeEnvelope(key, envelope);
    return true;
  } catch {
    return false; // a damaged row may be a newer one, so its reader must see the damage
  }
}

/** The parts of a tombstone's range that can have visible rows, in order. */
export function writtenParts(tombstone: Tombstone): KeyRange[] {
  const ranges = tombstone.written?.ranges ?? [tombstone];
  return ranges.filter((range) => overlaps(range, tombstone)).map((range) => intersection(range, tombstone));
}

/** An immutable set, so that an iterator or a snapshot keeps the tombstones of its moment. */
export class TombstoneSet {
  /** Invariant: disjoint and in order. */
  readonly all: readonly Tombstone[];

  constructor(all: readonly Tombstone[]) {
    this.all = all;
  }

  covering(key: string): Tombstone | undefined {
    if (this.all.length === 0) return undefined;
    const tombstone = this.all[this.#indexOf(key)];
    return tombstone !== undefined && tombstone.start <= key ? tombstone : undefined;
  }

  overlapping({ start, end }: KeyRange): Tombstone[] {
    if (end === "") return this.all.slice(this.#indexOf(start));
    const stop = firstWhere(this.all, (tombstone) => tombstone.start >= end);
    return start < end ? this.all.slice(this.#indexOf(start), stop) : [];
  }

  /** The overlapping tombstones, cut to the range. */
  within(range: KeyRange): Tombstone[] {
    return this.overlapping(range).map((tombstone) => ({ ...tombstone, ...intersection(tombstone, range) }));
  }

  /** The set with only `replacements` in a range, which must not be empty. */
  replace(range: KeyRange, replacements: readonly Tombstone[]): TombstoneSet {
    const old = this.overlapping(range);
    const rest = old.flatMap((one) => subtractRanges(one, [range]).map((part) => ({ ...one, ...part })));
    const added = [...rest, ...replacements].sort(byStart);
    return new TombstoneSet(this.all.toSpliced(this.#indexOf(range.start), old.length, ...added));
  }

  #indexOf(key: string): number {
    return firstWhere(this.all, ({ end }) => end > key);
  }
}
