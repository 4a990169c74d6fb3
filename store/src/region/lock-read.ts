/** Serves the reads of one lock on the leader: returns its owner, or long-polls until it is free or changes hands. */
import { prefixedLatin1 } from "@rhea/common";
import { decodeLock, ownerOf, type Read, type ReadResultInit } from "@rhea/proto";
import type { ExpiryFilter } from "./expiry/expiry-filter.js";
import { LOCKS } from "../format/keys.js";
import { decodeEnvelope, valueIn } from "../format/value-envelope.js";
import { notLeaderError } from "./epoch-errors.js";
import { ownKey } from "./read-rows.js";
import type { PendingRead, ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/** Undefined: the read waits, and is answered later. Throws KEY_NOT_IN_REGION, NOT_LEADER, SERVER_BUSY, CORRUPTION. */
export function readLock(
  region: RegionView,
  { key, lockWait }: Pick<Read, "key" | "lockWait">,
  id: number,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
): ReadResultInit | undefined {
  ownKey(region, key);
  // A follower learns of a release late, and its region time is not the one that decides.
  if (!region.isLeader) throw notLeaderError(region);
  const engineKey = prefixedLatin1(LOCKS, key);
  const envelope = region.context.overlay.get(engineKey);
  region.load.read(1, envelope === undefined ? 0 : key.length + valueIn(envelope).length);
  if (lockWait === null) {
    // Only a log entry can expire a lease: this leader's local time may be lost, or it may have been deposed during a
    // pause.
    const value = envelope && expiryFilter.open(engineKey, envelope);
    if (value === undefined) return { exists: false };
    const record = decodeLock(value);
    return { exists: true, lockOwner: ownerOf(record, record.endsAt - expiryFilter.ttlMs) };
  }
  // A waiter only needs to know when to try again, and its lock command decides, so local time is enough here.
  const held = envelope && decodeLock(decodeEnvelope(engineKey, envelope));
  if (held === undefined || held.endsAt <= region.time.now()) return { exists: false };
  region.lockWaits.add(engineKey, held.endsAt, lockWait, id, sink);
  return undefined;
}

/** As {@link readLock}, but waits while the holder is the one that the caller knows. */
export function watchLock(
  region: RegionView,
  { id, sink, read: { key, lockWait } }: PendingRead,
  expiryFilter: ExpiryFilter,
): ReadResultInit | undefined {
  const result = readLock(region, { key, lockWait: null }, id, sink, expiryFilter);
  const fencingToken = result?.lockOwner?.fencingToken ?? 0;
  if (lockWait?.fencingToken !== fencingToken || expiryFilter.isBehind) return result;
  // Wake the watcher when the lease ends. Its next read advances region time through the log, which expires the lock.
  const waitMs = Math.min(lockWait.waitMs, result?.lockOwner?.remainingMs ?? Infinity);
  region.lockWaits.watchers.add(prefixedLatin1(LOCKS, key), { fencingToken, waitMs }, id, sink);
  return undefined;
}
