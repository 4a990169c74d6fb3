/**
 * Validates incoming raft messages before they are stepped. An impossible group id or term would be persisted and could
 * never be undone.
 */
import type { HeartbeatAckItem, HeartbeatItem, RaftMessage } from "@rhea/proto";
import type { Group } from "../group.js";

/** The log stores group ids and terms in 48 bits. */
const MAX_U48 = 2 ** 48 - 1;
/**
 * A term is generation * 2^32 + n, and only a forced membership reset may start a new generation. Limiting n to half of
 * its range keeps a message from pushing a group so far that ordinary elections cross into the next one.
 */
const MAX_ELECTIONS = 2 ** 31;
const GENERATION = 2 ** 32;

/** The wire types that a follower forwards under the original sender's id: `prop`, `transferLeader` and `readIndex`. */
const FORWARDED_TYPES = new Set([2, 13, 15]);

/**
 * Throws RangeError for an impossible group ID or term. `MessageRouter` drops the rest of the batch for that class of
 * error, whereas any other stops the process.
 */
export function requireValidIds({ groupId, term }: RaftMessage | HeartbeatItem | HeartbeatAckItem): void {
  if (!(groupId >= 1 && groupId <= MAX_U48)) throw new RangeError(`there can be no group ${groupId}`);
  if (!(term <= MAX_U48 && term % GENERATION <= MAX_ELECTIONS))
    throw new RangeError(`group ${groupId} cannot have reached term ${term}`);
}

/**
 * Whether a message comes from the store on which the group's membership has its sender; true where the membership does
 * not know that peer.
 */
export function isFromItsStore(group: Group, fromStore: number, wire: RaftMessage | HeartbeatItem | HeartbeatAckItem) {
  const known = group.members.get(wire.fromPeer)?.storeId ?? 0;
  return known === 0 || known === fromStore || ("type" in wire && FORWARDED_TYPES.has(wire.type));
}
