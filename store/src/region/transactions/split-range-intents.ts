/**
 * A range intent is a transaction's shared lock on a range that it has read. It is stored under its first key, and a
 * region sees only its own rows. A split inside the range must therefore give each child a copy, or the child would
 * accept writes to the locked range.
 */
import { isInRange } from "@rhea/common";
import { INTENTS } from "../../format/keys.js";
import { decodeEnvelope, encodeEnvelope } from "../../format/value-envelope.js";
import type { Region } from "../region.js";
import { writeRevision } from "../apply/write-revision.js";
import type { ReplicatedState } from "../replicated-state.js";
import { decodeIntentRow, encodeIntentRow, withShare, type IntentRow } from "./intent-row.js";

/** Call it just before the split. `splitKeys`: Latin-1. Throws CORRUPTION, with nothing changed. */
export function copyRangeIntents(parent: Region, state: ReplicatedState, splitKeys: readonly string[]): void {
  const intents = [...parent.intents.ranges.values()].flat();
  const rows = splitKeys.flatMap((splitKey) => {
    const divided = intents.filter(({ start, end }) => isInRange(splitKey, start, end));
    if (divided.length === 0) return [];
    const key = INTENTS + splitKey;
    // Intent rows are recent, and the index spares the read of an absent one, so this seldom waits for the disk.
    const stored = parent.intents.isAbsent(key) ? undefined : parent.context.overlay.get(key);
    let row: IntentRow = decodeIntentRow(stored && decodeEnvelope(key, stored));
    for (const { share } of divided) row = withShare(row, share);
    const value = encodeIntentRow(row);
    return { key, envelope: value && encodeEnvelope(key, value, parent.revision + 1) };
  });
  if (rows.length > 0) writeRevision(parent, state, rows);
}
