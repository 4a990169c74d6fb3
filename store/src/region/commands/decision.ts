/**
 * The result of evaluating a command (its response and its writes), and helpers that several command kinds share. Pure.
 */
import { toLatin1 } from "@rhea/common";
import {
  MIN_LEVEL,
  LIMITS,
  rulesAt,
  type CommandResultInit,
  type KeyValue,
  type Origin,
  type ProcedureCode,
  type RangeSummary,
} from "@rhea/proto";

/**
 * Reads the value under an engine key as it is before the command; an expired one is absent. Throws CORRUPTION on a bad
 * checksum.
 */
export type View = (key: string) => Buffer | undefined;

/** Replicated inputs to a command's evaluation. */
export interface ApplyContext {
  /** The entry's timestamp on the region's replicated clock, in ms. */
  readonly timestamp: number;
  /** The region's revision after the command, if that changes anything. */
  readonly revision: number;
  /** Where a sequence without a row starts; default 0. */
  readonly sequenceFloor?: number;
  /** The code of the stored procedures that the entry calls; default: none. */
  readonly procedures?: readonly ProcedureCode[];
  /** The entry's author and Unix time. */
  readonly origin?: Origin | null;
  /** The region's history time, if it has policies and the entry is of level 15. */
  readonly historyMs?: number | undefined;
  /** The region's epoch version. Region times are comparable only while it stays the same. */
  readonly epochVersion?: number;
  /** The entry's feature level; default `MIN_LEVEL`. */
  readonly featureLevel?: number;
  /** The revision that wrote the value which the view has just returned for an engine key. */
  readonly revisionOf?: (key: string) => number | undefined;
  /** The expiry time of that value, if it has one. */
  readonly expiryOf?: (key: string) => number | undefined;
  /** Present if the command checks ranges. */
  readonly ranges?: ScannedRanges | undefined;
}

/** Whether updates keep TTLs in this entry. */
export const keepsTtls = ({ featureLevel = MIN_LEVEL }: Pick<ApplyContext, "featureLevel">): boolean =>
  rulesAt(featureLevel).keepsTtls;

/** The region's parts of the ranges that a command checks. */
export interface ScannedRanges {
  /** By entry. `expiresAt`: the earliest expiry of the values; 0: none expires. */
  readonly parts: ReadonlyMap<KeyValue, RangeSummary & { readonly expiresAt: number }>;
  /** The values exceed the limit, so `parts` is incomplete. */
  readonly isTooLarge: boolean;
  /** The region's end and epoch version. */
  readonly endKey: Uint8Array;
  readonly version: number;
}

/** A write: engine key and new value, undefined to delete. */
export interface Change {
  readonly key: string;
  readonly value: Uint8Array | undefined;
  /** Region time from which the value counts as absent; default: never. */
  readonly expiresAt?: number | undefined;
  /** The expiry is that of an earlier write, so the value joins no expiry group. */
  readonly isExpiryKept?: true;
  /** The revision that a renewed value keeps; default: the command's. */
  readonly revision?: number | undefined;
}

export interface Decision {
  readonly result: CommandResultInit;
  readonly changes: readonly Change[];
  /**
   * Bytes of stored values that the command rewrites, or equivalent work that its entry's size does not show;
   * default 0. They count against the entry's read limit (`entry-view.ts`), so all replicas must compute the same.
   */
  readonly copiedBytes?: number;
}

/** The plain success result. It is compared by identity to select the fast encoder. */
export const APPLIED: CommandResultInit = { applied: true };
export const NOT_APPLIED: Decision = { result: { applied: false }, changes: [] };

export function applied(changes: readonly Change[]): Decision {
  return { result: APPLIED, changes };
}

/**
 * Sorts items for reading. A small value may share its LevelDB block with a 6 MiB one, and such a block is not cached.
 * In key order, most blocks are decompressed only once. Transactions also rely on a stable sort that returns the same
 * objects, because logged steps refer to operations by their position in this order.
 */
export function inKeyOrder<T extends { readonly key: Uint8Array }>(items: readonly T[]): T[] {
  const keyed = items.map((item) => ({ item, key: toLatin1(item.key) }));
  return keyed.sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key))).map(({ item }) => item);
}

/** Reads a stored sequence: the next number it gives out. */
export function decodeSequence(value: Buffer | undefined, floor = 0): number {
  return value === undefined ? floor : value.readDoubleLE(0);
}

/** This is both the stored format and that of the entries of CMD_RAISE_SEQUENCES. */
export function encodeSequence(next: number): Buffer {
  const value = Buffer.alloc(8);
  value.writeDoubleLE(next, 0);
  return value;
}

/** No expectation means: the key must be absent. */
export function matches(present: Buffer | undefined, expect: Uint8Array | null): boolean {
  if (present === undefined || expect === null) return present === undefined && expect === null;
  return present.equals(expect);
}

const SEPARATOR = Buffer.from(",");

/** Appends a comma and `tail` to a value; an absent one becomes `tail`. */
export function append(view: View, key: string, tail: Uint8Array): Decision {
  const head = view(key);
  if (head === undefined) return applied([{ key, value: tail }]);
  const length = head.length + SEPARATOR.length + tail.length;
  if (length <= LIMITS.valueBytes)
    return { ...applied([{ key, value: Buffer.concat([head, SEPARATOR, tail]) }]), copiedBytes: head.length };
  // Sessions keep results, so limit and wording are replicated state: changing either takes a feature level.
  const message = `merge: the value would have ${length} bytes; at most ${LIMITS.valueBytes} are allowed: use another key`;
  return { result: { error: { code: "VALUE_TOO_LARGE", message } }, changes: [] };
}

/** Gives [n, n + step). A sequence never wraps: at its end it fails, or in an older entry gives what is left. */
export function takeSequence(view: View, key: string, step: number, context: ApplyContext): Decision {
  const { sequenceFloor, featureLevel = MIN_LEVEL } = context;
  const start = decodeSequence(view(key), sequenceFloor);
  const end = Math.min(start + step, Number.MAX_SAFE_INTEGER);
  if (end - start < step && rulesAt(featureLevel).failsExhaustedSequences) {
    // Sessions keep results, so the wording is replicated state.
    const message = `getSequence: ${step} numbers asked for, but the sequence has ${end - start} left: use another one`;
    return { result: { error: { code: "SEQUENCE_EXHAUSTED", message } }, changes: [] };
  }
  const value = encodeSequence(end);
  return { result: { applied: true, sequenceStart: start, sequenceEnd: end }, changes: [{ key, value }] };
}
