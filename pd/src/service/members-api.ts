/** Handlers of the RPCs on PD's own members: add, announce, list, remove and leader transfer. */
import { RheaError } from "@rhea/common";
import type {
  AddMemberRequest,
  AddMemberResponseInit,
  AnnounceMemberRequest,
  AnnounceMemberResponseInit,
  GetMembersResponseInit,
  MemberRequest,
  MemberResponseInit,
} from "@rhea/proto";
import { memberToProto, removedMemberError, type MemberRegistry, type MemberWithUuid } from "../members/index.js";
import type { Coordinator } from "./coordinator.js";

const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

/** Gives a new member its id and makes it a learner, then a voter. */
export async function addMember(coordinator: Coordinator, request: AddMemberRequest): Promise<AddMemberResponseInit> {
  const { name, address, version, featureLevel } = request;
  const uuid = toHex(request.uuid);
  if (name === "" || uuid === "") throw new RheaError("INVALID_ARGUMENT", "AddMember: name and uuid must be given");
  const memberId = await coordinator.members.add({ name, address, uuid, version, featureLevel });
  coordinator.members.step();
  return { memberId, members: coordinator.members.list() };
}

/** What {@link announceMember} works on. */
export interface AnnouncementContext {
  readonly registry: MemberRegistry;
  readonly leading: Coordinator | undefined;
  /**
   * Called with the address of an unknown member, which may belong to the PD that this member was in before it lost its
   * disk.
   */
  readonly onUnknownMember: (address: string) => void;
}

/**
 * Records a member's address in the local registry and, on the leader, in the metadata. Throws STALE_IDENTITY, which
 * stops the member, if it was removed; CLUSTER_MISMATCH, which does not, if this PD has no metadata.
 */
export function announceMember(
  { registry, leading, onUnknownMember }: AnnouncementContext,
  request: AnnounceMemberRequest,
): AnnounceMemberResponseInit {
  const { memberId, name, address, raftAddress, incarnation, version, featureLevel } = request;
  const known = registry.get(memberId);
  if (known?.state === "removed") throw removedMemberError(memberId, name);
  const announcement = { memberId, name, address, raftAddress, incarnation, version, featureLevel };
  if (leading !== undefined) {
    const withUuid = { ...announcement, uuid: toHex(request.uuid) };
    requireAuthority(leading, withUuid, onUnknownMember);
    leading.members.announce(withUuid);
  }
  // Only the leader can accept an unknown member.
  if (known !== undefined || leading !== undefined)
    registry.learn([{ ...announcement, state: known?.state ?? "joining" }]);
  return { members: registry.all().map(memberToProto) };
}

/**
 * Throws CLUSTER_MISMATCH for an unknown member if this PD has no metadata. Such a PD must not tell the member to stop,
 * because it may itself be the one that lost its disk.
 */
function requireAuthority(
  leading: Coordinator,
  announcement: MemberWithUuid,
  onUnknownMember: (address: string) => void,
): void {
  const { members, loss, isBootstrapped } = leading;
  if (members.knows(announcement)) return;
  const isFreshPd = members.present().length <= 1 && (loss.isLost || !isBootstrapped);
  if (isFreshPd) onUnknownMember(announcement.address);
  if (!isFreshPd && !loss.isLost) return;
  throw new RheaError(
    "CLUSTER_MISMATCH",
    `PD has no records here and cannot tell whether member ${announcement.memberId} (${announcement.name}) belongs to it`,
  );
}

/** Lists the members that are not removed. */
export function getMembers(coordinator: Coordinator): GetMembersResponseInit {
  return { members: coordinator.members.list() };
}

/** Takes a member out permanently. Repeating it changes nothing. */
export async function removeMember(coordinator: Coordinator, request: MemberRequest): Promise<MemberResponseInit> {
  await coordinator.members.remove(request.name, request.origin);
  return { members: coordinator.members.list() };
}

/** Moves PD's leadership. */
export async function transferPdLeader(coordinator: Coordinator, request: MemberRequest): Promise<MemberResponseInit> {
  coordinator.logger.log("info", "transferring PD's leadership", { to: request.name, origin: request.origin });
  await coordinator.members.transferTo(request.name);
  return { members: coordinator.members.list() };
}
