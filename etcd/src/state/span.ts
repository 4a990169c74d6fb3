/** Ranges of keys, as Latin-1 strings. */
import { toLatin1 } from "@rhea/common";

/** Above every key. */
export const NO_END = "\uffff";

/** [start, end); empty unless `start < end`. Unlike in a `KeyRange`, an empty `end` has no special meaning. */
export interface Span {
  readonly start: string;
  readonly end: string;
  /** Whether the span holds only the key `start`. */
  readonly isSingle: boolean;
}

export const single = (key: string): Span => ({ start: key, end: `${key}\0`, isSingle: true });

/** Converts etcd's `key` and `range_end`. */
export function spanOf({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): Span {
  const start = toLatin1(key);
  if (rangeEnd.length === 0) return single(start);
  return { start, end: rangeEnd.length === 1 && rangeEnd[0] === 0 ? NO_END : toLatin1(rangeEnd), isSingle: false };
}

export const contains = ({ start, end }: Span, key: string): boolean => start <= key && key < end;

export const compareKeys = (a: string, b: string): number => (a < b ? -1 : Number(a > b));
