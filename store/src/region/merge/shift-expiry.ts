/**
 * Converts TTL deadlines from a merge source's clock to the target's. Each region has its own replicated clock. Taking
 * the later one would expire leases early, and the earlier one would revive expired rows, so each source row keeps its
 * remaining TTL.
 */
import { createYielder } from "../../base/time-slices.js";
import { LOCKS, USER_NAMESPACES, namespaceRange } from "../../format/keys.js";
import { decodeLock, encodeLock } from "../../format/lock-record.js";
import { decodeEnvelope, encodeEnvelope, expiryGroupOf, expiryOf, revisionOf } from "../../format/value-envelope.js";
import { inSlices, type KvEntry } from "../../kv/engine.js";
import type { Region } from "../region.js";

const SLICE_ROWS = 512;

/**
 * Returns the region's rows that have a TTL, with their expiry moved by `shiftMs`. A region without any is not scanned.
 * Throws CORRUPTION.
 */
export async function shiftedRows({ context, descriptor, expiries }: Region, shiftMs: number): Promise<KvEntry[]> {
  const shifted: KvEntry[] = [];
  if (expiries.earliest === undefined) return shifted;
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  // Open all iterators now, because a snapshot may replace the rows during the scan.
  const scans = USER_NAMESPACES.map((namespace) =>
    context.overlay.iterate(namespaceRange(namespace, descriptor.start, descriptor.end)),
  );
  try {
    for (let scan = scans.shift(); scan !== undefined; scan = scans.shift()) {
      for await (const rows of inSlices(scan, SLICE_ROWS)) {
        for (const row of rows) shifted.push(...shift(row, shiftMs));
        await maybeYield();
      }
    }
  } finally {
    for (const scan of scans) await scan.close();
  }
  return shifted;
}

function shift({ key, value: envelope }: KvEntry, shiftMs: number): KvEntry[] {
  const stored = decodeEnvelope(key, envelope);
  if (expiryOf(envelope) === Infinity) return [];
  const endsAt = Math.max(1, expiryOf(envelope) + shiftMs);
  const value = key.startsWith(LOCKS) ? encodeLock({ ...decodeLock(stored), endsAt }) : stored;
  return [{ key, value: encodeEnvelope(key, value, revisionOf(envelope), endsAt, expiryGroupOf(envelope)) }];
}
