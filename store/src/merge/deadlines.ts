/**
 * Each region has a time of its own, which falls behind with every restart. The later of two would end the other's leases early, and the earlier would bring
 * expired rows back. So the target's time goes on, and each of the source's rows keeps the time that it had left.
 */
import { createPacer } from "../engine/pacer.js";
import { LOCKS, USER_NAMESPACES, namespaceRange } from "../format/keys.js";
import { decodeLock, encodeLock } from "../format/lock-record.js";
import { decodeEnvelope, encodeEnvelope, expiryOf, revisionOf } from "../format/value-envelope.js";
import { inSlices, type KvEntry } from "../kv/engine.js";
import type { Region } from "../region/region.js";

const SLICE_ROWS = 512;

/** The rows of a region that expire, each `shiftMs` later. A region without any is not read. Throws CORRUPTION. */
export async function shiftedRows({ context, descriptor, expiries }: Region, shiftMs: number): Promise<KvEntry[]> {
  const shifted: KvEntry[] = [];
  if (expiries.earliest === undefined) return shifted;
  const pace = createPacer(context.env.clock, context.env.scheduler);
  // All at this moment: a snapshot may replace the rows while they are read.
  const walks = USER_NAMESPACES.map((namespace) =>
    context.overlay.iterate(namespaceRange(namespace, descriptor.start, descriptor.end)),
  );
  try {
    for (let walk = walks.shift(); walk !== undefined; walk = walks.shift()) {
      for await (const rows of inSlices(walk, SLICE_ROWS)) {
        for (const row of rows) shifted.push(...shift(row, shiftMs));
        await pace();
      }
    }
  } finally {
    for (const walk of walks) await walk.close();
  }
  return shifted;
}

function shift({ key, value: envelope }: KvEntry, shiftMs: number): KvEntry[] {
  const stored = decodeEnvelope(key, envelope);
  if (expiryOf(envelope) === Infinity) return [];
  const endsAt = Math.max(1, expiryOf(envelope) + shiftMs);
  const value = key.startsWith(LOCKS) ? encodeLock({ ...decodeLock(stored), endsAt }) : stored;
  return [{ key, value: encodeEnvelope(key, value, revisionOf(envelope), endsAt) }];
}
