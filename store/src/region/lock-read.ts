/** Serves READ_LOCK on the leader: returns a lock's owner, or long-polls until the lock is free. */
import { prefixedLatin1 } from "@rhea/common";
import type { Read, ReadResultInit } from "@rhea/proto";
import type { ExpiryFilter } from "./expiry/expiry-filter.js";
import { LOCKS } from "../format/keys.js";
import { decodeLock, ownerOf } from "../format/lock-record.js";
import { decodeEnvelope, valueIn } from "../format/value-envelope.js";
import { notLeaderError } from "./epoch-errors.js";
import type { ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/**
 * For a key that the region owns. Undefined: the read waits, and is answered later. Throws NOT_LEADER, SERVER_BUSY,
 * CORRUPTION.
 */
export function readLock(
  region: RegionView,
  { key, lockWait }: Pick<Read, "key" | "lockWait">,
  id: number,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
): ReadResultInit | undefined {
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
  const held = envelope && decodeLock(decodeEnvelope(engineKey, envelope));
  if (held === undefined || held.endsAt <= region.time.now()) return { exists: false };
  region.lockWaits.add(engineKey, held.endsAt, lockWait, id, sink);
  return undefined;
}
