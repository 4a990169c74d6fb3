/** The record of a PD member (identity, address and desired state), and its protobuf conversions. */
import { RheaError } from "@rhea/common";
import type { PdMember, PdMemberInit, PdMemberRecord, PdMemberRecordInit } from "@rhea/proto";

/**
 * `joining`: has its id, not yet a voter; `member`: a voter; `removing`: is taken out of the configuration; `removed`:
 * out permanently, its id is never given again. These strings are stored in the metadata and in members.json, and sent
 * between versions.
 */
export type MemberState = "joining" | "member" | "removing" | "removed";

export interface MemberIdentity {
  /** Its peer id and store id in PD's group. */
  readonly memberId: number;
  readonly name: string;
  /** Empty while it is not known yet. */
  readonly address: string;
  /** Empty or absent while it is not known yet. */
  readonly raftAddress?: string | undefined;
  /** The start count of the process that announced the address, version and level. */
  readonly incarnation: number;
  readonly version: string;
  readonly featureLevel: number;
}

/** A member without its uuid, as members send it to each other. */
export interface MemberView extends MemberIdentity {
  readonly state: MemberState;
}

/** A member's durable record. */
export interface MemberRecord extends MemberView {
  /** Hexadecimal; empty in records of a member that never reported one. */
  readonly uuid: string;
}

const STATES: readonly string[] = ["joining", "member", "removing", "removed"] satisfies MemberState[];

/** Reads a member from the wire. An unknown state reads as `member`. */
export function memberFromProto(member: PdMember): MemberView {
  const { memberId, name, address, raftAddress, incarnation, version, featureLevel, state } = member;
  const known = STATES.includes(state) ? (state as MemberState) : "member";
  return { memberId, name, address, raftAddress, incarnation, version, featureLevel, state: known };
}

/** Writes a member for the wire. */
export function memberToProto(member: MemberView): PdMemberInit {
  const { memberId, name, address, raftAddress, incarnation, version, featureLevel, state } = member;
  return { memberId, name, address, raftAddress, incarnation, version, featureLevel, state };
}

/** Reads a durable record. */
export function memberFromRecord({ member, uuid }: PdMemberRecord): MemberRecord | undefined {
  return member === null ? undefined : { ...memberFromProto(member), uuid: Buffer.from(uuid).toString("hex") };
}

/** Writes a durable record. */
export function memberToRecord(record: MemberRecord): PdMemberRecordInit {
  return { member: memberToProto(record), uuid: Buffer.from(record.uuid, "hex") };
}

/**
 * The error that stops the process of a removed member. A member whose announcement gets STALE_IDENTITY records its own
 * removal and never starts again, so that code must not report a temporary condition.
 */
export function removedMemberError(memberId: number, name?: string): RheaError {
  const member = `PD member ${memberId}${name === undefined ? "" : ` (${name})`}`;
  return new RheaError("STALE_IDENTITY", `${member} was removed from the cluster for good: delete its data directory`);
}
