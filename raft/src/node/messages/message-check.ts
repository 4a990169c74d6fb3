/** Refuses messages that no honest peer sends, before they can change anything: their numbers would be written down, and could never be taken back. */
import type { HeartbeatAckItem, HeartbeatItem, RaftMessage } from "@rhea/proto";
import type { Group } from "../group.js";

/** The log stores group ids and terms in 48 bits. */
const MAX_U48 = 2 ** 48 - 1;
/** Elections that a group can have between two resets by force: half of the room for them, so that no message can use it up. */
const MAX_ELECTIONS = 2 ** 31;
const GENERATION = 2 ** 32;

/** Types of the wire whose sender may be named by another peer, which passes them on: `prop`, `transferLeader` and `readIndex`. */
const FORWARDED_TYPES = new Set([2, 13, 15]);

/** Throws RangeError for a group or term that cannot be. */
export function requirePossible({ groupId, term }: RaftMessage | HeartbeatItem | HeartbeatAckItem): void {
  if (!(groupId >= 1 && groupId <= MAX_U48)) throw new RangeError(`there can be no group ${groupId}`);
  if (!(term <= MAX_U48 && term % GENERATION <= MAX_ELECTIONS))
    throw new RangeError(`group ${groupId} cannot have reached term ${term}`);
}

/** Whether a message comes from the store on which the group's membership has its sender; true where the membership does not know that peer. */
export function isFromItsStore(group: Group, fromStore: number, wire: RaftMessage | HeartbeatItem | HeartbeatAckItem) {
  const known = group.members.get(wire.fromPeer)?.storeId ?? 0;
  return known === 0 || known === fromStore || ("type" in wire && FORWARDED_TYPES.has(wire.type));
}
