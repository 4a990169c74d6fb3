/**
 * Converts TTL deadlines from a merge source's clock to the target's. Each region has its own replicated clock. Taking
 * the later one would expire leases early, and the earlier one would revive expired rows, so each source row keeps its
 * remaining TTL.
 */
import { decodeLock, encodeLock, type RowPrefix } from "@rhea/proto";
import { createYielder } from "../../base/time-slices.js";
import {
  DATA,
  HISTORY,
  INTENTS,
  KEYSPACES,
  LOCKS,
  POLICIES,
  SEQUENCES,
  TXN_RECORDS,
  VERSIONS,
  rowRanges,
} from "../../format/keys.js";
import { encodeEnvelope, expiryGroupOf, expiryOf, revisionOf, valueIn } from "../../format/value-envelope.js";
import type { KvEntry } from "../../kv/engine.js";
import { expiringRows } from "../expiry/expiring-rows.js";
import type { Region } from "../region.js";

/** Rewrites the values that hold their own expiry. Other values join the target unchanged. */
const WITH_EXPIRY: Record<RowPrefix, ((value: Buffer, endsAt: number) => Uint8Array) | undefined> = {
  [DATA]: undefined,
  [KEYSPACES]: undefined,
  [HISTORY]: undefined,
  [VERSIONS]: undefined,
  [POLICIES]: undefined,
  [LOCKS]: (value, endsAt) => encodeLock({ ...decodeLock(value), endsAt }),
  [SEQUENCES]: undefined,
  [INTENTS]: undefined,
  [TXN_RECORDS]: undefined,
};

/** Returns the rows that have a TTL, with their expiry moved by `shiftMs`. Throws CORRUPTION and SNAPSHOT_EXPIRED. */
export async function shiftedRows(region: Region, shiftMs: number): Promise<KvEntry[]> {
  const { context, descriptor, expiries } = region;
  const shifted: KvEntry[] = [];
  if (expiries.earliest === undefined) return shifted;
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  // A snapshot may replace the rows meanwhile.
  const state = context.overlay.pin(rowRanges(descriptor));
  try {
    for await (const rows of expiringRows(region, state)) {
      for (const row of rows) shifted.push(...shift(row, shiftMs));
      await maybeYield();
    }
  } finally {
    await state.close();
  }
  return shifted;
}

function shift({ key, value: envelope }: KvEntry, shiftMs: number): KvEntry[] {
  if (expiryOf(envelope) === Infinity) return [];
  const stored = valueIn(envelope);
  const endsAt = Math.max(1, expiryOf(envelope) + shiftMs);
  const value = WITH_EXPIRY[key[0] as RowPrefix]?.(stored, endsAt) ?? stored;
  return [{ key, value: encodeEnvelope(key, value, revisionOf(envelope), endsAt, expiryGroupOf(envelope)) }];
}
