/**
 * The IDs of members that are named by address, as in `host:port:index`.
 *
 * In JRaft the index only tells apart the nodes on one port, so all members may have the same. Here it is the peer ID
 * if it can be. The address always decides which member is meant.
 */
import { createHash } from "node:crypto";
import { RheaError } from "@rhea/common";
import type { PeerId } from "../../core/types.js";
import type { PeerInfo } from "../peer-info.js";
import { FIRST_ASSIGNED_ID } from "./conf-plan.js";

/** The members of a group, as far as somebody knows them. */
export type Configuration = readonly PeerInfo[];

/**
 * Initial members whose indexes repeat are numbered from above this. Their usual indexes are thus no peer IDs, and are
 * not taken for such when a member is added later.
 */
const MAX_SHARED_INDEX = 900;

/**
 * Returns the store id of the process at an address: 48 bits of its SHA-256. Two of a hundred addresses share one with
 * a probability of about 2 in 10^11; `parseConfiguration` refuses a list in which that happens. The ids are stored in
 * identity files and memberships, and recomputed at every start, so this function must never change.
 */
export function storeIdOf(address: string): number {
  return createHash("sha256").update(address.trim().toLowerCase()).digest().readUIntBE(0, 6) || 1;
}

/** Returns a peer ID that the list has more than once, if any. 0 is no ID. */
export function repeatedId(ids: readonly number[]): number | undefined {
  return ids.find((id, at) => id !== 0 && ids.indexOf(id) !== at);
}

/**
 * Gives the first members of a group their peer ids, the same in every process that is given the same list in whatever
 * order. Indexes are preserved, and members without one get 1, 2, ... along their addresses. If an index repeats, all
 * members get 901, 902, ... instead.
 */
export function firstPeers(configuration: Configuration): PeerInfo[] {
  const sorted = configuration.toSorted(({ address: a = "" }, { address: b = "" }) => (a < b ? -1 : a > b ? 1 : 0));
  const ids = sorted.map(({ peerId }) => peerId);
  if (repeatedId(ids) !== undefined) return sorted.map((peer, at) => ({ ...peer, peerId: MAX_SHARED_INDEX + 1 + at }));
  let last = 0;
  const next = (): number => {
    do last++;
    while (ids.includes(last));
    return last;
  };
  return sorted.map((peer) => (peer.peerId === 0 ? { ...peer, peerId: next() } : peer));
}

/**
 * Returns a peer of a request under the ID of the member at its address. A peer that is no member keeps its index as
 * its ID, unless the group shares one index: it then gets 0, for the leader to assign an ID. `named` are all peers of
 * the request. Changes nothing in a group whose store IDs do not come from addresses.
 */
export function identify(members: readonly PeerInfo[], peer: PeerInfo, named: readonly PeerInfo[] = []): PeerInfo {
  if (!isNamedByAddress(peer) || !members.every(isNamedByAddress)) return peer;
  const member = members.find(({ storeId }) => storeId === peer.storeId);
  if (member !== undefined) return { ...peer, peerId: member.peerId };
  if (members.some(isRenumbered)) return peer.peerId <= MAX_SHARED_INDEX ? { ...peer, peerId: 0 } : peer;
  // A group that began with one member, as `a:1:1`, may grow with that index too.
  const indexed = [...members, ...named].filter(
    (other) => other !== peer && other.peerId > 0 && other.peerId <= MAX_SHARED_INDEX,
  );
  const isShared = indexed.length > 0 && indexed.every(({ peerId }) => peerId === peer.peerId);
  return isShared ? { ...peer, peerId: 0 } : peer;
}

/**
 * Returns the ID that a caller gave for a member.
 * @throws RheaError INVALID_ARGUMENT if it is no number, or an index that the members share, and so would name nobody.
 */
export function requirePeerId(members: readonly PeerInfo[], peerId: PeerId): PeerId {
  const isSharedIndex = peerId <= MAX_SHARED_INDEX && members.every(isNamedByAddress) && members.some(isRenumbered);
  if (Number.isInteger(peerId) && !isSharedIndex) return peerId;
  const what = isSharedIndex ? "is an index that the members share" : "is no peer ID";
  throw new RheaError(
    "INVALID_ARGUMENT",
    `${JSON.stringify(peerId)} ${what}: take the member's peerId from listPeers()`,
  );
}

const isRenumbered = ({ peerId }: PeerInfo): boolean => peerId > MAX_SHARED_INDEX && peerId < FIRST_ASSIGNED_ID;

/** {@link identify} for each peer of a list. */
export function identifyAll(members: readonly PeerInfo[], named: readonly PeerInfo[]): PeerInfo[] {
  return named.map((peer) => identify(members, peer, named));
}

function isNamedByAddress({ storeId, address }: PeerInfo): boolean {
  return address !== undefined && storeId === storeIdOf(address);
}
