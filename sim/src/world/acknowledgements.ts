/**
 * Extracts granted votes and append acknowledgements from raft messages on the simulated network. These are the two
 * promises that a peer must not forget, so simulations check them against its disk.
 */
import { RAFT_TYPES, type RaftBatchInit } from "@rhea/proto";

const { appResp: APPEND_RESPONSE, voteResp: VOTE_RESPONSE } = RAFT_TYPES;

/** The votes that a batch grants and the entries that it acknowledges. */
export function acknowledgementsIn(batch: unknown) {
  return ((batch as RaftBatchInit).messages ?? [])
    .filter(({ type, reject }) => reject !== true && (type === VOTE_RESPONSE || type === APPEND_RESPONSE))
    .map(({ type, groupId = 0, fromPeer = 0, toPeer = 0, term = 0, index = 0 }) => {
      return { isVote: type === VOTE_RESPONSE, groupId, fromPeer, toPeer, term, index };
    });
}
