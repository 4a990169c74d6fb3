/** What a process knows of the members of groups, for those that ask: of a group that runs here, or that it was removed. */
import type { KnownMembers } from "../../stale-disk/start-decision.js";
import type { RaftHostOptions } from "../api.js";
import type { MemberList } from "./membership.js";

/** Makes the lookup of a host: a group's members as known here, and whether a store has one. */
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
