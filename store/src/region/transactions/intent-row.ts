/** The row that holds all intents on one key: at most one exclusive intent, and any shared ones. Pure. */
import { EMPTY_BYTES } from "@rhea/common";
import { SharedRange, TxnIntent, toBytes, type TxnIntentInit, type TxnShare } from "@rhea/proto";

/** Every step rewrites the row, so further attempts wait. Enforced at apply: changing it takes a feature level. */
export const MAX_SHARES = 64;

export type IntentRow = Omit<TxnIntentInit, "shares"> & { readonly shares: readonly TxnShare[] };

const EMPTY_ROW = TxnIntent.decode(EMPTY_BYTES);

export const decodeIntentRow = (row: Buffer | undefined): Readonly<TxnIntent> =>
  row ? TxnIntent.decode(row) : EMPTY_ROW;

/** Undefined if no intent is left, which deletes the row. */
export function encodeIntentRow(row: IntentRow): Uint8Array | undefined {
  return (row.id ?? "") === "" && row.shares.length === 0 ? undefined : toBytes(TxnIntent, row);
}

const isSameRange = (a: SharedRange | null, b: SharedRange | null): boolean =>
  a && b ? Buffer.compare(toBytes(SharedRange, a), toBytes(SharedRange, b)) === 0 : a === b;

/** Returns the same object if it has the share already. */
export function withShare(row: IntentRow, share: TxnShare): IntentRow {
  if (
    row.shares.some(({ id, kind, range }) => id === share.id && kind === share.kind && isSameRange(range, share.range))
  )
    return row;
  return { ...row, shares: [...row.shares, share] };
}

/** Returns the same object if the attempt has no intent in it. */
export function withoutAttempt(row: IntentRow, id: string): IntentRow {
  const shares = row.shares.filter((share) => share.id !== id);
  if (row.id === id) return { shares };
  return shares.length === row.shares.length ? row : { ...row, shares };
}
