/** Builds the result of `RaftNode.status` from the core, the log and the membership. */
import type { RheaError } from "@rhea/common";
import type { ConfState, PeerId, RaftStatus } from "../../core/types.js";
import type { GroupLog } from "../../log/api.js";
import type { NodeStatus, PeerStatus } from "../api.js";
import type { GroupHost } from "../group-host.js";
import type { PeerActivity } from "../messages/peer-activity.js";
import type { MemberList } from "../members/membership.js";
import type { OutgoingSnapshots } from "../snapshots/outgoing-snapshots.js";

/**
 * Entries a peer may lack and still count as caught up, under writes. The placement driver promotes its own learners
 * only when they are caught up, so a limit near 0 could delay that under load.
 */
const CAUGHT_UP_LAG = 256;

export interface StatusInputs {
  readonly groupId: number;
  readonly peerId: PeerId;
  /** "follower" stands for a group that has yet to start or restart its core. */
  readonly lifecycle: "running" | "error" | "shutting" | "shutdown" | "follower";
  readonly error: RheaError | undefined;
  /** Absent until the core has started, as during the stale-disk check or the first snapshot load. */
  readonly raft: RaftStatus | undefined;
  readonly log: GroupLog;
  readonly applied: number;
  readonly confState: ConfState;
  readonly members: MemberList;
  readonly activity: PeerActivity;
  readonly outgoingSnapshots: OutgoingSnapshots;
  readonly nowMs: number;
  /** Whether the members' stores are stopping, low on space or loading. */
  readonly conditions: GroupHost<unknown>["conditions"];
}

/** Builds a group's status. */
export function nodeStatus(inputs: StatusInputs): NodeStatus {
  const { groupId, peerId, raft, log, applied, confState, members, error, lifecycle } = inputs;
  const role = raft === undefined ? "follower" : raft.leadTransferee === 0 ? raft.state : "transferring";
  return {
    groupId,
    peerId,
    term: raft?.term ?? log.hardState.term,
    leader: lifecycle === "running" ? (raft?.lead ?? 0) : 0,
    state: lifecycle === "running" ? role : lifecycle,
    lastIndex: raft?.lastIndex ?? log.lastIndex,
    committed: raft?.commit ?? applied,
    applied,
    truncatedIndex: log.truncatedIndex,
    confState,
    peers: members.all,
    progress: raft === undefined ? [] : progressOf(inputs, raft),
    error,
  };
}

function progressOf(inputs: StatusInputs, raft: RaftStatus): PeerStatus[] {
  const { peerId: self, members, activity, nowMs, conditions } = inputs;
  const list: PeerStatus[] = [];
  for (const [peerId, { match, state }] of raft.progress) {
    const peer = members.get(peerId);
    if (peer === undefined) continue;
    const silentMs = peerId === self ? 0 : nowMs - activity.lastContactMs(peerId);
    const lastActiveMs = Math.min(Math.max(0, silentMs), Number.MAX_SAFE_INTEGER);
    const isCaughtUp = peerId === self || (state === "replicate" && match + CAUGHT_UP_LAG >= raft.commit);
    const storeId = activity.storeOf(peerId);
    const isLoading = conditions.isLoading(storeId, inputs.groupId);
    const [takesLeadership, hasSpace] = [conditions.mayTransferTo(storeId) && !isLoading, conditions.hasSpace(storeId)];
    const snapshotBytes = inputs.outgoingSnapshots.of(peerId, raft.term)?.writtenBytes ?? 0;
    // The spread comes last: fields after one cost microseconds each.
    list.push({ match, state, snapshotBytes, lastActiveMs, isCaughtUp, isLoading, takesLeadership, hasSpace, ...peer });
  }
  return list;
}
