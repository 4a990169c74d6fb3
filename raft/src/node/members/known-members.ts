/**
 * The local view of each group's membership, from the running group or its tombstone. Stores exchange it in the
 * stale-disk check after a restart.
 */
import type { KnownMembers } from "../../stale-disk/start-decision.js";
import type { RaftHostOptions } from "../api.js";
import type { MemberList } from "./membership.js";

/**
 * Returns a lookup of a group's voters, and of whether the given store has a replica (`hasSelf`). `confVer` counts
 * membership changes, so the view with the higher one is newer. A tombstone records no members: its empty list means
 * "unknown", and only tells the asking store whether its own view is outdated.
 */
export function knownMembers(
  options: RaftHostOptions,
  groups: ReadonlyMap<number, { readonly members: MemberList }>,
): (groupId: number, storeId: number) => KnownMembers | undefined {
  return (groupId, storeId) => {
    const members = groups.get(groupId)?.members;
    if (members !== undefined) {
      return {
        confVer: options.describeGroup?.(groupId)?.epoch.confVer ?? 0,
        voterStores: members.all.flatMap((peer) => (peer.role === "voter" ? [peer.storeId] : [])),
        hasSelf: members.onStore(storeId) !== undefined,
      };
    }
    const lifecycle = options.log.group(groupId)?.lifecycle;
    if (lifecycle?.state !== "destroyed") return undefined;
    return { confVer: lifecycle.confVer, voterStores: [], hasSelf: false };
  };
}
