/** Reads who holds a lock, or waits until nobody does. */
import { prefixedLatin1 } from "@rhea/common";
import type { Read, ReadResultInit } from "@rhea/proto";
import type { Sight } from "../expiry/sight.js";
import { LOCKS } from "../format/keys.js";
import { decodeLock, ownerOf } from "../format/lock-record.js";
import { decodeEnvelope, valueIn } from "../format/value-envelope.js";
import { notLeaderError } from "./epoch-errors.js";
import type { ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/** For a key that the region owns. Undefined: the read waits, and is answered later. Throws NOT_LEADER, SERVER_BUSY, CORRUPTION. */
export function readLock(
  region: RegionView,
  { key, lockWait }: Pick<Read, "key" | "lockWait">,
  id: number,
  sink: ReplySink,
  sight: Sight,
): ReadResultInit | undefined {
  // A follower hears of a release late, and its region time is not the one that decides.
  if (!region.isLeader) throw notLeaderError(region);
  const engineKey = prefixedLatin1(LOCKS, key);
  const envelope = region.context.overlay.get(engineKey);
  region.load.read(1, envelope === undefined ? 0 : key.length + valueIn(envelope).length);
  if (lockWait === null) {
    // As with any row that expires, only the log ends a lease: this leader's own time may be lost, or it may have been deposed while it stood still.
    const value = envelope && sight.open(engineKey, envelope);
    if (value === undefined) return { exists: false };
    const record = decodeLock(value);
    return { exists: true, lockOwner: ownerOf(record, record.endsAt - sight.ttlMs) };
  }
  const held = envelope && decodeLock(decodeEnvelope(engineKey, envelope));
  if (held === undefined || held.endsAt <= region.time.now()) return { exists: false };
  region.lockWaits.add(engineKey, held.endsAt, lockWait, id, sink);
  return undefined;
}
