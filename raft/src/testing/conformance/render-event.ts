import { hex, messageName, quote, renderMembership, renderProgress, stateName } from "./render.js";
import type {
  ConfChangeTransition,
  ConfChangeType,
  ConfChangeV2,
  ConfState,
  LogMarks,
  LogPosition,
  PeerId,
  RaftEvent,
} from "../../core/index.js";

/** Prints an event as the log line the transcripts show for it, without its level. */
export function renderEvent(e: RaftEvent): string {
  return (LINES[e.kind] as Line<RaftEvent>)(e, hex(e.id));
}

type Line<E> = (e: E, id: string) => string;

const LINES: { readonly [K in RaftEvent["kind"]]: Line<RaftEvent & { readonly kind: K }> } = {
  started: (e, id) => {
    const peers = e.voters.map(hex).join(",");
    const marks = `term: ${e.term}, commit: ${e.commit}, applied: ${e.applied}`;
    return `newRaft ${id} [peers: [${peers}], ${marks}, lastindex: ${e.last.index}, lastterm: ${e.last.term}]`;
  },
  membershipSwitched: (e, id) => `${id} switched to configuration ${renderMembership(e.conf)}`,
  becameFollower: (e, id) => `${id} became follower at term ${e.term}`,
  becameCandidate: (e, id) => `${id} became candidate at term ${e.term}`,
  becamePreCandidate: (e, id) => `${id} became pre-candidate at term ${e.term}`,
  becameLeader: (e, id) => `${id} became leader at term ${e.term}`,
  campaignDeferredByPriority: (e, id) =>
    `${id} does not campaign at term ${e.term}: its priority ${e.priority} is below ${e.target}`,
  electionStarted: (e, id) => `${id} is starting a new election at term ${e.term}`,
  campaignIgnoredAsLeader: (_, id) => `${id} ignoring MsgHup because already leader`,
  campaignIgnoredUnpromotable: (_, id) => `${id} is unpromotable and can not campaign`,
  campaignIgnoredPendingConfChange: (e, id) =>
    `${id} cannot campaign at term ${e.term} since there are still pending configuration changes to apply`,
  voteRequested: (e, id) => `${id} ${at(e.last)} sent ${messageName(e.type)} request to ${hex(e.to)} at term ${e.term}`,
  voteReceived: (e, id) =>
    `${id} received ${messageName(e.type)}${e.granted ? "" : " rejection"} from ${hex(e.from)} at term ${e.term}`,
  votesCounted: (e, id) =>
    `${id} has received ${e.granted} ${messageName(e.type)} votes and ${e.rejected} vote rejections`,
  voteCast: (e) =>
    `${voter(e)} cast ${messageName(e.type)} for ${hex(e.from)} ${at(e.candidateLast)} at term ${e.term}`,
  voteRejected: (e) =>
    `${voter(e)} rejected ${messageName(e.type)} from ${hex(e.from)} ${at(e.candidateLast)} at term ${e.term}`,
  voteIgnoredInLease: (e) => {
    const what = `ignored ${messageName(e.type)} from ${hex(e.from)} ${at(e.candidateLast)} at term ${e.term}`;
    return `${voter(e)} ${what}: lease is not expired (remaining ticks: ${e.remainingTicks})`;
  },
  quorumLost: (_, id) => `${id} stepped down to follower since quorum is not active`,
  higherTermReceived: (e, id) => {
    const what = `received a ${messageName(e.type)} message with higher term from ${hex(e.from)}`;
    return `${id} [term: ${e.term}] ${what} [term: ${e.messageTerm}]`;
  },
  lowerTermIgnored: (e, id) => {
    const what = `ignored a ${messageName(e.type)} message with lower term from ${hex(e.from)}`;
    return `${id} [term: ${e.term}] ${what} [term: ${e.messageTerm}]`;
  },
  staleAppendRespIgnored: (e, id) => {
    const what = `ignored entry appends from a ${messageName(e.type)} message with lower term`;
    return `${id} [term: ${e.term}] ${what} [term: ${e.messageTerm}]`;
  },
  proposalOverLimit: (_, id) =>
    `${id} appending new entries to log would exceed uncommitted entry size limit; dropping proposal`,
  proposalDroppedInTransfer: (e, id) =>
    `${id} [term ${e.term}] transfer leadership to ${hex(e.transferee)} is in progress; dropping proposal`,
  proposalDroppedNoLeader: (e, id) => `${id} no leader at term ${e.term}; dropping proposal`,
  proposalNotForwarded: (e, id) => `${id} not forwarding to leader ${hex(e.lead)} at term ${e.term}; dropping proposal`,
  confChangeIgnored: (e, id) => {
    const change = describeChange(e.change);
    return `${id} ignoring conf change ${change} at config ${renderMembership(e.conf)}: ${e.reason}`;
  },
  autoLeaveInitiated: (e) => `initiating automatic transition out of joint configuration ${renderMembership(e.conf)}`,
  autoLeaveNotInitiated: (e) => {
    const conf = renderMembership(e.conf);
    return `not initiating automatic transition out of joint configuration ${conf}: raft proposal dropped`;
  },
  noProgress: (e, id) => `${id} no progress available for ${hex(e.from)}`,
  appendRejected: (e, id) => {
    const hint = `hint: (index ${e.hint.index}, term ${e.hint.term})`;
    return `${id} received MsgAppResp(rejected, ${hint}) from ${hex(e.from)} for index ${e.index}`;
  },
  progressDecreased: (e, id) => `${id} decreased progress of ${hex(e.to)} to [${renderProgress(e.progress)}]`,
  snapshotSkippedInactive: (e) => `ignore sending snapshot to ${hex(e.to)} since it is not recently active`,
  snapshotUnavailable: (e, id) =>
    `${id} failed to send snapshot to ${hex(e.to)} because snapshot is temporarily unavailable`,
  snapshotSent: (e, id) => {
    const sent = `sent snapshot[index: ${e.snapshot.index}, term: ${e.snapshot.term}]`;
    const progress = renderProgress(e.progress);
    return `${id} [firstindex: ${e.firstIndex}, commit: ${e.commit}] ${sent} to ${hex(e.to)} [${progress}]`;
  },
  replicationPaused: (e, id) =>
    `${id} paused sending replication messages to ${hex(e.to)} [${renderProgress(e.progress)}]`,
  snapshotNoLongerNeeded: (e, id) => {
    const resumed = `resumed sending replication messages to ${hex(e.from)} [${renderProgress(e.progress)}]`;
    return `${id} recovered from needing snapshot, ${resumed}`;
  },
  snapshotReported: (e, id) => {
    const resumed = `resumed sending replication messages to ${hex(e.from)} [${renderProgress(e.progress)}]`;
    return `${id} snapshot ${e.failed ? "failed" : "succeeded"}, ${resumed}`;
  },
  peerUnreachable: (e, id) =>
    `${id} failed to send message to ${hex(e.from)} because it is unreachable [${renderProgress(e.progress)}]`,
  appendRefused: (e, id) => `${id} ${at(e.local)} rejected MsgApp ${at(e.leaderPrevious)} from ${hex(e.from)}`,
  logConflict: (e) => {
    const terms = `existing term: ${e.existingTerm}, conflicting term: ${e.conflictingTerm}`;
    return `found conflict at index ${e.index} [${terms}]`;
  },
  unstableReplaced: (e) => `replace the unstable entries from index ${e.index}`,
  unstableTruncated: (e) => `truncate the unstable entries before index ${e.index}`,
  stableEntryMissing: (e) => `entry at index ${e.index} missing from unstable log; ignoring`,
  stableEntryIsSnapshot: (e) => `entry at index ${e.index} matched unstable snapshot; ignoring`,
  stableEntryMismatch: (e) => {
    const found = `(${e.index},${e.unstableTerm}) in unstable log; ignoring`;
    return `entry at (index,term)=(${e.index},${e.term}) mismatched with entry at ${found}`;
  },
  snapshotRestoring: (e) => `log [${marks(e.log)}] starts to restore snapshot ${indexed(e.snapshot)}`,
  logRestored: (e) => `${committed(e)} restored snapshot ${indexed(e.snapshot)}`,
  snapshotFastForwarded: (e) => `${committed(e)} fast-forwarded commit to snapshot ${indexed(e.snapshot)}`,
  snapshotRestored: (e, id) => `${id} [commit: ${e.commit}] restored snapshot ${indexed(e.snapshot)}`,
  snapshotIgnored: (e, id) => `${id} [commit: ${e.commit}] ignored snapshot ${indexed(e.snapshot)}`,
  snapshotOnNonFollower: (_, id) => `${id} attempted to restore snapshot as leader; should never happen`,
  snapshotWithoutSelf: (e, id) => {
    const conf = protoConfState(e.conf);
    return `${id} attempted to restore snapshot but it is not in the ConfState ${conf}; should never happen`;
  },
  transferStarted: (e, id) => `${id} [term ${e.term}] starts to transfer leadership to ${hex(e.transferee)}`,
  transferAlreadyInProgress: (e, id) => {
    const to = hex(e.transferee);
    return `${id} [term ${e.term}] transfer leadership to ${to} is in progress, ignores request to same node ${to}`;
  },
  transferAborted: (e, id) => `${id} [term ${e.term}] abort previous transferring leadership to ${hex(e.transferee)}`,
  transferToLearnerIgnored: (_, id) => `${id} is learner. Ignored transferring leadership`,
  transferToSelfIgnored: (_, id) => `${id} is already leader. Ignored transferring leadership to self`,
  transferDroppedNoLeader: (e, id) => `${id} no leader at term ${e.term}; dropping leader transfer msg`,
  timeoutNowSent: (e, id) => {
    const to = hex(e.to);
    if (e.immediately) return `${id} sends MsgTimeoutNow to ${to} immediately as ${to} already has up-to-date log`;
    return `${id} sent MsgTimeoutNow to ${to} after received MsgAppResp`;
  },
  timeoutNowReceived: (e, id) => {
    const start = "and starts an election to get leadership.";
    return `${id} [term ${e.term}] received MsgTimeoutNow from ${hex(e.from)} ${start}`;
  },
  timeoutNowIgnored: (e, id) =>
    `${id} [term ${e.term} state ${stateName(e.state)}] ignored MsgTimeoutNow from ${hex(e.from)}`,
  leaderForgotten: (e, id) => `${id} forgetting leader ${hex(e.lead)} at term ${e.term}`,
  forgetLeaderRefused: () => "ignoring MsgForgetLeader due to ReadOnlyLeaseBased",
  readDroppedNoLeader: (e, id) => `${id} no leader at term ${e.term}; dropping index reading msg`,
  readRespMalformed: (e, id) =>
    `${id} invalid format of MsgReadIndexResp from ${hex(e.from)}, entries count: ${e.entries}`,
};

function at(p: LogPosition): string {
  return `[logterm: ${p.term}, index: ${p.index}]`;
}

function indexed(p: LogPosition): string {
  return `[index: ${p.index}, term: ${p.term}]`;
}

function voter(e: { readonly id: number; readonly last: LogPosition; readonly vote: number }): string {
  return `${hex(e.id)} [logterm: ${e.last.term}, index: ${e.last.index}, vote: ${hex(e.vote)}]`;
}

function committed(e: { readonly id: number; readonly commit: number; readonly last: LogPosition }): string {
  return `${hex(e.id)} [commit: ${e.commit}, lastindex: ${e.last.index}, lastterm: ${e.last.term}]`;
}

function marks(log: LogMarks): string {
  return (
    `committed=${log.committed}, applied=${log.applied}, applying=${log.applying}, unstable.offset=${log.unstableOffset}, ` +
    `unstable.offsetInProgress=${log.unstableOffsetInProgress}, len(unstable.Entries)=${log.unstableEntries}`
  );
}

const GO_TYPES: Record<ConfChangeType, string> = {
  addNode: "ConfChangeAddNode",
  removeNode: "ConfChangeRemoveNode",
  updateNode: "ConfChangeUpdateNode",
  addLearnerNode: "ConfChangeAddLearnerNode",
};
const GO_TRANSITIONS: Record<ConfChangeTransition, string> = {
  auto: "ConfChangeTransitionAuto",
  jointImplicit: "ConfChangeTransitionJointImplicit",
  jointExplicit: "ConfChangeTransitionJointExplicit",
};

/** Prints a membership as the text form of its protobuf message. */
function protoConfState(conf: ConfState): string {
  const list = (name: string, ids: readonly PeerId[]): string => ids.map((id) => `${name}:${id} `).join("");
  return (
    list("voters", conf.voters) +
    list("learners", conf.learners) +
    list("voters_outgoing", conf.votersOutgoing) +
    list("learners_next", conf.learnersNext) +
    `auto_leave:${String(conf.autoLeave)}`
  );
}

/** Prints a membership change, of either form, as the newer of the two. */
function describeChange(change: ConfChangeV2): string {
  const parts = change.changes.map(({ type, nodeId }) => ` changes:{type:${GO_TYPES[type]} node_id:${nodeId}}`);
  const context = change.context.length === 0 ? "" : ` context:${quote(change.context)}`;
  return `transition:${GO_TRANSITIONS[change.transition]}${parts.join("")}${context}`;
}
