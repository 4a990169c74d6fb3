/** PD's members through the API. */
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
import { memberToProto, type MemberBook, type ProvenMember } from "../members/index.js";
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
export interface AnnouncementPlace {
  readonly book: MemberBook;
  readonly leading: Coordinator | undefined;
  /** Told where a member is of whose PD this one may be a part that began anew. */
  readonly onElder: (address: string) => void;
}

/**
 * Takes in where a member is: in this process's book, and, where this member leads, in the records. Throws STALE_IDENTITY for a member that
 * was removed, as far as is known here; CLUSTER_MISMATCH, which condemns nobody, where nothing is known here.
 */
export function announceMember(
  { book, leading, onElder }: AnnouncementPlace,
  request: AnnounceMemberRequest,
): AnnounceMemberResponseInit {
  const { memberId, name, address, raftAddress, incarnation, version, featureLevel } = request;
  const known = book.get(memberId);
  if (known?.state === "removed") {
    throw new RheaError(
      "STALE_IDENTITY",
      `PD member ${memberId} (${name}) was removed from the cluster for good: delete its data directory`,
    );
  }
  const told = { memberId, name, address, raftAddress, incarnation, version, featureLevel };
  if (leading !== undefined) {
    const proven = { ...told, uuid: toHex(request.uuid) };
    requireJudge(leading, proven, onElder);
    leading.members.announce(proven);
  }
  // A member that nobody here knows yet is the leader's to judge.
  if (known !== undefined || leading !== undefined) book.learn([{ ...told, state: known?.state ?? "joining" }]);
  return { members: book.all().map(memberToProto) };
}

/** A PD that has no records cannot say that a member does not belong to it: it may be the one that lost its disk while the others have theirs. */
function requireJudge(leading: Coordinator, told: ProvenMember, onElder: (address: string) => void): void {
  const { members, loss, isBootstrapped } = leading;
  if (members.knows(told)) return;
  const isBeginner = members.present().length <= 1 && (loss.isOpen || !isBootstrapped);
  if (isBeginner) onElder(told.address);
  if (!isBeginner && !loss.isOpen) return;
  throw new RheaError(
    "CLUSTER_MISMATCH",
    `PD has no records here and cannot tell whether member ${told.memberId} (${told.name}) belongs to it`,
  );
}

/** Lists the members that are not removed. */
export function getMembers(coordinator: Coordinator): GetMembersResponseInit {
  return { members: coordinator.members.list() };
}

/** Takes a member out for good. Repeating it changes nothing. */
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
