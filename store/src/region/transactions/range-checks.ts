/**
 * The form and the limits of a transaction's range checks. Pure.
 *
 * A range check asserts that a scanned range is unchanged. It reuses the fields of `KeyValue`: the range is [`key`,
 * `value`), `revision` is the expected number of keys, and `expect` is the digest of those keys and their revisions.
 */
import { RheaError, toLatin1, type KeyRange } from "@rhea/common";
import {
  CommandKind,
  RangeDigest,
  TRANSACTION_LIMITS,
  isRangeCheck,
  type Command,
  type KeyValueInit,
  type KeyValue,
} from "@rhea/proto";
import { checkKey, checkRange } from "../commands/checks.js";
import type { Decision } from "../commands/decision.js";

export const checksRanges = ({ kind, entries }: Command): boolean =>
  kind === CommandKind.CMD_TRANSACTION && entries.some(isRangeCheck);

export const checkedRange = ({ key, value }: KeyValue): KeyRange => ({ start: toLatin1(key), end: toLatin1(value) });

/** How many keys the range checks expect. Apply reads at most one more for each. */
export const expectedKeys = (entries: readonly KeyValueInit[]): number =>
  entries.reduce((sum, entry) => sum + (isRangeCheck(entry) ? (entry.revision ?? 0) : 0), 0);

/** Sessions keep results, so the wording is replicated state: changing it takes a feature level. */
export const RANGES_TOO_LARGE: Decision = {
  result: {
    error: {
      code: "BATCH_TOO_LARGE",
      message:
        `transaction: the values that it checks in one region exceed ${TRANSACTION_LIMITS.versionedBytes} bytes, ` +
        `or those to return exceed ${TRANSACTION_LIMITS.resultBytes}: use smaller ranges or fewer keys`,
    },
  },
  changes: [],
};

/** Throws the caller's error. */
export function validateRangeChecks(command: Command): void {
  const checks = command.entries.filter(isRangeCheck);
  for (const { key, value, expect, remove, ttlMs } of checks) {
    checkKey(key);
    checkRange(key, value);
    if (expect?.length !== RangeDigest.BYTES || remove || ttlMs > 0) {
      const message = `atomic: a range check needs a digest of ${RangeDigest.BYTES} bytes, and no remove or ttl_ms`;
      throw new RheaError("INVALID_ARGUMENT", message);
    }
  }
  const [{ ranges, rangeKeys }, keys] = [TRANSACTION_LIMITS, expectedKeys(checks)];
  if (checks.length <= ranges && keys <= rangeKeys) return;
  const message = `atomic: ${checks.length} ranges with ${keys} keys; at most ${ranges} with ${rangeKeys} are allowed`;
  throw new RheaError("BATCH_TOO_LARGE", message);
}
