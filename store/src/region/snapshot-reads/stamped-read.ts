/**
 * Serves a region's part of a read of several regions, once the read has passed ReadIndex and no intent blocks it.
 *
 * A stamp names the state that was read: the region's revision, and the region time at which a TTL may change it
 * (`validUntil`; 0 means never). The client reads all regions and then validates their stamps. If no keys have changed
 * or expired in between, all parts were current at one instant. Validation may fail needlessly, but must never succeed
 * after a change.
 */
import { RheaError, toLatin1, type KeyRange } from "@rhea/common";
import { ReadKind, SnapshotStep, type Read, type ReadResultInit, type SnapshotRead } from "@rhea/proto";
import { checkRange } from "../commands/checks.js";
import { boundOutOfRange } from "../commands/command-range.js";
import { keyError } from "../epoch-errors.js";
import type { ExpiryFilter } from "../expiry/expiry-filter.js";
import { multiGet, ownKey, scan } from "../read-rows.js";
import type { PendingRead } from "../reply-sink.js";
import { readAccess } from "../transactions/conflicts.js";
import type { RegionView } from "../view.js";

/** Throws INVALID_ARGUMENT unless the read is a linearizable multi-get or scan of values. */
export function checkSnapshotRead({ kind, stale, maxStalenessMs, key, endKey, keys }: Read): void {
  const isScan = kind === ReadKind.READ_SCAN || kind === ReadKind.READ_REVERSE_SCAN;
  if (isScan) checkRange(key, endKey);
  if (stale || maxStalenessMs > 0 || !(isScan || (kind === ReadKind.READ_MULTI_GET && keys.length > 0)))
    throw new RheaError("INVALID_ARGUMENT", "this snapshot step needs a linearizable scan, or a multi-get with keys");
}

/** The smallest range that has all keys of a multi-get or scan. */
export function rangeOfRead({ kind, key, endKey, keys }: Read): KeyRange {
  if (kind !== ReadKind.READ_MULTI_GET) return { start: toLatin1(key), end: toLatin1(endKey) };
  const sorted = keys.map((one) => toLatin1(one)).sort();
  return { start: sorted[0] ?? "", end: `${sorted.at(-1) ?? ""}\0` };
}

/** Undefined: it is served again later. Throws as the read without the step does, and SERVER_BUSY. */
export function readWithStamp(
  region: RegionView,
  pending: PendingRead,
  { step, stamp: earlier }: SnapshotRead,
  filter: ExpiryFilter,
): ReadResultInit | Promise<ReadResultInit> | undefined {
  const { read, sink, user = 0 } = pending;
  const { revision, context, time } = region;
  requireOwned(region, read);
  if (region.isAheadOfRevision) {
    context.env.scheduler.nextTurn(() => region.reads.serveAgain(pending));
    return undefined;
  }
  if (step === SnapshotStep.SNAPSHOT_VALIDATE && earlier !== null) {
    const hasExpired = earlier.validUntil > 0 && time.timestamp >= earlier.validUntil;
    return { exists: !hasExpired && region.recentWrites.isUnchanged(readAccess(read), earlier.revision) };
  }
  region.recentWrites.track();
  const [{ storeId }, history] = [context, region.changes.lease?.since];
  const stamps = (expiry: number, pinId = 0): ReadResultInit["stamps"] => [
    { revision, storeId, history, pinId, validUntil: expiry === Infinity ? 0 : expiry },
  ];
  if (step === SnapshotStep.SNAPSHOT_READ) {
    const stamped = (rows: ReadResultInit): ReadResultInit =>
      Object.assign(rows, { stamps: stamps(filter.earliestExpiry) });
    const rows = (read.kind === ReadKind.READ_MULTI_GET ? multiGet : scan)(region, read, sink, filter);
    return rows instanceof Promise ? rows.then(stamped) : stamped(rows);
  }
  if (step === SnapshotStep.SNAPSHOT_STAMP) return { stamps: stamps(Infinity) };
  if (step !== SnapshotStep.SNAPSHOT_PIN)
    throw new RheaError("INVALID_ARGUMENT", `snapshot step ${step} is unknown, or lacks its stamp`);
  // The rows are not read yet, so any of them may be the next to expire.
  const nextExpiry = Math.max(region.expiries.earliest ?? Infinity, time.timestamp + 1);
  filter.isBehind = nextExpiry <= filter.requestedAt;
  return filter.isBehind ? {} : { stamps: stamps(nextExpiry, context.pins.add(region, rangeOfRead(read), user)) };
}

function requireOwned(region: RegionView, read: Read): void {
  checkSnapshotRead(read);
  for (const key of read.keys) ownKey(region, key);
  const outside = read.kind === ReadKind.READ_MULTI_GET ? undefined : boundOutOfRange(read, region.descriptor);
  if (outside !== undefined) throw keyError(region, toLatin1(outside));
}
