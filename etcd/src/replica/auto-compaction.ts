/** Compacts the revisions that are older than a keyspace's `history`, by the samples of revision-samples.ts. */
import { RevisionSample, toBytes } from "@rhea/proto";
import { CompactionRequest } from "@rhea/proto/etcd";
import type { Group } from "../host.js";
import type { Action } from "../state/commands.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { isCompactable, retentionMsOf, withSample } from "../state/revision-samples.js";

/**
 * A restart loses the group's time since its last entry. So while revisions await compaction, even an idle keyspace
 * gets an entry after this share of the retention. Each wakes a quiesced raft group.
 */
const CHECKPOINT = { share: 1 / 20, maxMs: 300_000 } as const;

interface Dependencies {
  readonly state: KeyspaceState;
  readonly group: Group;
}

/** Never rejects. */
type Propose = (action: Action, request: Uint8Array) => Promise<unknown>;

export class AutoCompaction {
  readonly #deps: Dependencies;
  readonly #propose: Propose;
  #proposedAtMs: number;
  #isProposing = false;

  constructor(deps: Dependencies, propose: Propose, nowMs: number) {
    this.#deps = deps;
    this.#propose = propose;
    this.#proposedAtMs = nowMs;
  }

  tick(nowMs: number): void {
    const { state, group } = this.#deps;
    const { record, revision } = state;
    const retentionMs = retentionMsOf(state);
    if (retentionMs === 0 || !isCompactable(state, revision)) return;
    if (!group.isLeader || this.#isProposing) return;

    const expired = revisionAt(record.revisionSamples, group.now() - retentionMs);
    if (isCompactable(state, expired))
      this.#submit("compact", toBytes(CompactionRequest, { revision: expired }), nowMs);
    else if (this.#isSampleDue(nowMs)) this.#submit("sampleRevision", toBytes(RevisionSample, { revision }), nowMs);
  }

  #isSampleDue(nowMs: number): boolean {
    const { state, group } = this.#deps;
    return (
      nowMs - this.#proposedAtMs >= Math.min(CHECKPOINT.share * retentionMsOf(state), CHECKPOINT.maxMs) ||
      withSample(state, state.record.revisionSamples, { atMs: group.now(), revision: state.revision }) !== undefined
    );
  }

  #submit(action: Action, request: Uint8Array, nowMs: number): void {
    this.#isProposing = true;
    this.#proposedAtMs = nowMs;
    void this.#propose(action, request).then(() => (this.#isProposing = false));
  }
}

/** The newest revision that is known to have existed at a time, or 0. */
function revisionAt(samples: readonly RevisionSample[], timeMs: number): number {
  return samples.findLast(({ atMs }) => atMs <= timeMs)?.revision ?? 0;
}
