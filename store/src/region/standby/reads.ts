/** The reads of a standby's agent. They pass the fence, and wait for no transaction. */
import { RheaError, RowBlockWriter, fromLatin1, isInRange, toLatin1 } from "@rhea/common";
import { userKeyOf, Fence, toBytes, type Read, type ReadResultInit } from "@rhea/proto";
import { USER_NAMESPACES, namespaceRange } from "../../format/keys.js";
import { decodeEnvelope, expiryOf } from "../../format/value-envelope.js";
import { inSlices, type KvEntry, type KvRange } from "../../kv/engine.js";
import { boundOutOfRange } from "../commands/command-range.js";
import { keyError } from "../epoch-errors.js";
import { readRows } from "../expiry/expiring-rows.js";
import type { RegionView } from "../view.js";

const PAGE = { bytes: 1_000_000, rows: 4_096 } as const;
const SLICE_ROWS = 512;

export function readFence({ fence, revision, sequenceFloor }: RegionView): ReadResultInit {
  return { value: toBytes(Fence, { ...fence, revision, sequenceFloor }) };
}

function allRows({ context }: RegionView, range: KvRange): AsyncIterable<readonly KvEntry[], void> {
  return inSlices(context.overlay.iterate(range), SLICE_ROWS);
}

/** Gives the expired rows in key order, and possibly others. */
async function* dueRows(region: RegionView, range: KvRange, nowMs: number): AsyncGenerator<readonly KvEntry[]> {
  const { expiryIndexes, overlay } = region.context;
  const { earliest = Infinity } = region.expiries;
  if (earliest > nowMs) return;
  if (!expiryIndexes.isComplete(region.regionId)) return yield* allRows(region, range);
  const keys = new Set<string>();
  for await (const entries of expiryIndexes.read(region.regionId, earliest, nowMs))
    for (const { key, expiresAt } of entries)
      if (expiresAt <= nowMs && isInRange(key, range.start, range.end)) keys.add(key);
  yield* readRows(region, overlay, [...keys].sort());
}

/** A page of stored rows as a row block, in which expiries count from now. Expired rows are included. */
export async function readStoredRows(region: RegionView, read: Read): Promise<ReadResultInit> {
  const outside = boundOutOfRange(read, region.descriptor);
  if (outside !== undefined) throw keyError(region, toLatin1(outside));
  if (!USER_NAMESPACES.some((namespace) => namespace === read.rowKind))
    throw new RheaError("INVALID_ARGUMENT", `a read of rows needs one of the kinds ${USER_NAMESPACES.join(", ")}`);
  const range = namespaceRange(read.rowKind, toLatin1(read.key), toLatin1(read.endKey));
  const [block, nowMs] = [new RowBlockWriter(), region.time.now()];
  let lastKey: string | undefined;
  for await (const slice of read.expiredOnly ? dueRows(region, range, nowMs) : allRows(region, range)) {
    for (const { key, value: envelope } of slice) {
      const [value, expiresAtMs] = [decodeEnvelope(key, envelope), expiryOf(envelope) - nowMs];
      if (read.expiredOnly && expiresAtMs > 0) continue;
      // The next page begins after a user key, which may have several rows.
      if (lastKey !== undefined && lastKey !== userKeyOf(key))
        return { value: block.finish(), more: true, lastKey: fromLatin1(lastKey) };
      block.add({ kind: "put", key, value: read.expiredOnly ? value.subarray(0, 0) : value, expiresAtMs });
      if (block.byteLength >= PAGE.bytes || block.rowCount >= PAGE.rows) lastKey = userKeyOf(key);
    }
  }
  return { value: block.finish() };
}
