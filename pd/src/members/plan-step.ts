/** The next change of PD's membership: at most one at a time, and never one that would lose the quorum. Pure. */
import { PD_MEMBER_ACTIVE_MS } from "@rhea/proto";
import type { GroupProgress } from "./member-group.js";
import type { MemberRecord, MemberState } from "./member.js";

/** One change. */
export type MemberStep =
  | { readonly kind: "addLearner"; readonly memberId: number }
  | { readonly kind: "promote"; readonly memberId: number }
  | { readonly kind: "remove"; readonly memberId: number }
  /** A leader transfer, because the leader is to be removed. The kind appears in logs. */
  | { readonly kind: "handOver"; readonly memberId: number }
  /** The raft configuration is as desired: update the record's state. */
  | { readonly kind: "settle"; readonly memberId: number; readonly state: MemberState };

/** Whether the leader has heard from a peer recently. */
export function isRecentlyActive({ silentMs }: GroupProgress): boolean {
  return silentMs < PD_MEMBER_ACTIVE_MS;
}

/** Explains why removing a member would leave no live quorum. Undefined if the removal is safe. */
export function removalRefusal(memberId: number, progress: readonly GroupProgress[]): string | undefined {
  if (!progress.some((peer) => peer.memberId === memberId && peer.isVoter)) return undefined;
  const rest = progress.filter((peer) => peer.isVoter && peer.memberId !== memberId);
  if (rest.length === 0) return "it is the last voter";
  const live = rest.filter(isRecentlyActive).length;
  const needed = Math.floor(rest.length / 2) + 1;
  return live >= needed
    ? undefined
    : `of the ${rest.length} voters left ${live} would be live, ${needed} are needed: start the others first`;
}

/** Picks the voter that should lead next: live, and caught up if any is. */
export function pickSuccessor(leaderId: number, progress: readonly GroupProgress[]): number | undefined {
  const eligible = progress.filter((peer) => peer.isVoter && peer.memberId !== leaderId && isRecentlyActive(peer));
  return (eligible.find(({ isCaughtUp }) => isCaughtUp) ?? eligible[0])?.memberId;
}

/**
 * Plans the next step, or returns undefined if none is needed or safe now. `leaderId` is this member. Removals come
 * before joins. A new member starts as a learner, and is promoted once it has caught up and a majority of the resulting
 * voters is live. The leader never removes itself: it transfers leadership, and its successor does that.
 */
export function planStep(
  records: Iterable<MemberRecord>,
  progress: readonly GroupProgress[],
  leaderId: number,
): MemberStep | undefined {
  const byId = new Map(progress.map((peer) => [peer.memberId, peer]));
  let joinStep: MemberStep | undefined;
  for (const record of records) {
    const { memberId, state } = record;
    const peer = byId.get(memberId);
    if (state === "removed") continue;
    if (state === "removing") {
      const step = planRemoval(memberId, progress, leaderId, peer);
      if (step !== undefined) return step;
    } else {
      joinStep ??= planJoin(record, progress, peer);
    }
  }
  return joinStep;
}

function planRemoval(
  memberId: number,
  progress: readonly GroupProgress[],
  leaderId: number,
  peer: GroupProgress | undefined,
): MemberStep | undefined {
  if (peer === undefined) return { kind: "settle", memberId, state: "removed" };
  if (removalRefusal(memberId, progress) !== undefined) return undefined;
  if (memberId !== leaderId) return { kind: "remove", memberId };
  const successor = pickSuccessor(leaderId, progress);
  return successor === undefined ? undefined : { kind: "handOver", memberId: successor };
}

function planJoin(
  { memberId, state, address }: MemberRecord,
  progress: readonly GroupProgress[],
  peer: GroupProgress | undefined,
): MemberStep | undefined {
  if (peer === undefined) return address === "" ? undefined : { kind: "addLearner", memberId };
  if (peer.isVoter) return state === "member" ? undefined : { kind: "settle", memberId, state: "member" };
  if (!peer.isCaughtUp || !isRecentlyActive(peer)) return undefined;
  const voters = progress.filter(({ isVoter }) => isVoter);
  const live = voters.filter(isRecentlyActive).length + 1;
  return live >= Math.floor((voters.length + 1) / 2) + 1 ? { kind: "promote", memberId } : undefined;
}
