import { broadcastAppend } from "./replication.js";
import { stepFollower } from "./step-follower.js";
import { NO_PEER, type Message } from "./types.js";
import type { Peer, RaftStepResult } from "./peer.js";

/**
 * Handles a message while this peer is a candidate or pre-candidate. `Raft.step` has already filtered out lower terms
 * and adopted higher ones, except in a granted pre-vote, which names the term that the election would have.
 */
export function stepCandidate(r: Peer, m: Message): RaftStepResult {
  switch (m.type) {
    case "prop":
      r.emit?.({ kind: "proposalDroppedNoLeader", term: r.term });
      return "noLeader";
    // Somebody else won this term.
    case "app":
    case "heartbeat":
    case "snap":
      // Not `m.term`, which is the same unless a malformed message has none.
      r.becomeFollower(r.term, m.from);
      return stepFollower(r, m);
    case "voteResp":
    case "preVoteResp":
      // Ignore late responses from the other phase (pre-vote or vote).
      if (m.type === (r.state === "preCandidate" ? "preVoteResp" : "voteResp")) countVote(r, m);
      return "ok";
    case "timeoutNow":
      r.emit?.({ kind: "timeoutNowIgnored", term: r.term, state: r.state, from: m.from });
      return "ok";
    default:
      return "ok";
  }
}

function countVote(r: Peer, m: Message): void {
  r.emit?.({ kind: "voteReceived", type: m.type, from: m.from, term: r.term, granted: !m.reject });
  r.tracker.recordVote(m.from, !m.reject);
  const { granted, rejected, result } = r.tracker.tallyVotes();
  r.emit?.({ kind: "votesCounted", type: m.type, granted, rejected });
  if (result === "lost") {
    r.becomeFollower(r.term, NO_PEER);
  } else if (result === "won") {
    if (r.state === "preCandidate") {
      r.campaign("election");
    } else if (r.tracker.votes.has(r.id)) {
      // A candidate's own vote counts only once it is durable, and is required. Otherwise it could forget the term in a
      // crash, win it again, and write different entries at the same index and term.
      r.becomeLeader();
      broadcastAppend(r);
    }
  }
}
