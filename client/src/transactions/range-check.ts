/**
 * What a scan has read, as a check that fails once a key of its range is added, written or removed. The check carries
 * the number of keys and a digest of their names and revisions, which the stores compute again at the commit. It must
 * therefore summarize exactly the stored keys of its range. A range token is such a check as text.
 */
import { RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { RangeDigest, RangeToken, TRANSACTION_LIMITS, TxnOp, toBytes, type RangeSummary } from "@rhea/proto";
import { mismatch } from "../arguments/checks.js";
import type { Entry } from "../calls/scan-options.js";
import type { TransactionEntry } from "../calls/transaction-command.js";
import { keyAfter, type KeyRange, type Range } from "../keys.js";
import { decodeToken, encodeToken } from "../token.js";
import { parseVersion } from "../version.js";

/** The lowest key that the range can have. */
export const firstKeyIn = ({ start }: Range): string => start || "\0";

/** The part of a range that a scan has read, if it stopped at the key `last`. */
export function rangeUpTo({ start, end }: Range, isReverse: boolean, last: Buffer | undefined): Range {
  if (last === undefined) return { start, end };
  return isReverse ? { start: toLatin1(last), end } : { start, end: keyAfter(toLatin1(last)) ?? end };
}

/** The entries must have versions. `earlier`: of the pages before. Throws BATCH_TOO_LARGE. */
export function summarize(entries: readonly Entry[], earlier?: RangeSummary): RangeSummary {
  const digest = new RangeDigest().include(earlier);
  checkRangeLimits([{ revision: digest.keys + entries.length }]);
  for (const { key, version } of entries) digest.add(toLatin1(key), parseVersion(version, "version").revision);
  return digest.summary();
}

/** A range check's `revision` is its number of keys. Throws BATCH_TOO_LARGE. */
export function checkRangeLimits(checks: readonly Pick<TransactionEntry, "revision">[]): void {
  const { ranges, rangeKeys } = TRANSACTION_LIMITS;
  if (checks.length > ranges)
    throw new RheaError("BATCH_TOO_LARGE", `a transaction can read at most ${ranges} ranges: use fewer, wider ones`);
  if (checks.reduce((keys, { revision }) => keys + (revision ?? 0), 0) <= rangeKeys) return;
  const message = `a transaction can read at most ${rangeKeys} keys in ranges: narrow the range, or set a limit`;
  throw new RheaError("BATCH_TOO_LARGE", message);
}

export function rangeCheck(range: Range, { keys, digest }: RangeSummary): TransactionEntry {
  const [key, value] = [fromLatin1(firstKeyIn(range)), fromLatin1(range.end)];
  return { ops: TxnOp.TXN_CHECK_RANGE, key, value, revision: keys, expect: digest };
}

export function encodeRangeToken(clusterId: number, { start, end }: Range, summary: RangeSummary): string {
  return encodeToken("r", toBytes(RangeToken, { clusterId, key: fromLatin1(start), endKey: fromLatin1(end), summary }));
}

const decode = (token: unknown): RangeToken | undefined => decodeToken("r", token, (body) => RangeToken.decode(body));

/** The keys that the `rangeToken` of a page covers, or undefined if the text is no such token. */
export function rangeOfToken(rangeToken: string): KeyRange | undefined {
  const token = decode(rangeToken);
  return token && { start: token.key, end: token.endKey };
}

/** Throws INVALID_ARGUMENT for anything that {@link encodeRangeToken} has not given. */
export function tokenCheck(rangeToken: unknown): TransactionEntry {
  const token = decode(rangeToken);
  if (!token?.summary) throw mismatch("rangeToken", rangeToken, "the whole token of a list with forTransaction");
  const range = { start: toLatin1(token.key), end: toLatin1(token.endKey) };
  return { ...rangeCheck(range, token.summary), clusterId: token.clusterId };
}
