/**
 * Resolves a store id to an address: by the application's resolver, else from a group's membership, else from the
 * store's own handshake.
 */
import type { Handshaker } from "../../transport/handshake.js";
import type { RaftHostOptions } from "../api.js";
import type { MemberList } from "../members/membership.js";

/**
 * The resolver returns `host:port`, or undefined if unknown. It is called for every connection attempt, not per
 * message.
 */
export function addressResolver(
  options: RaftHostOptions,
  handshaker: Handshaker,
  groups: () => Iterable<{ readonly members: MemberList }>,
): (storeId: number) => string | undefined {
  const amongMembers = (storeId: number): string | undefined => {
    for (const { members } of groups()) {
      const address = members.onStore(storeId)?.address;
      if (address !== undefined) return address;
    }
    return undefined;
  };
  return (storeId) => options.resolveStore?.(storeId) ?? amongMembers(storeId) ?? handshaker.addressOf(storeId);
}
