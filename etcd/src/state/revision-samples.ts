/**
 * Samples of a keyspace's revision over time, from which auto-compaction learns the age of revisions. They are part of
 * the replicated record, and use the group's clock. So they survive restarts and moves, and no wall clock affects them.
 */
import { KeyspaceState as Phase, RevisionSample } from "@rhea/proto";
import { decode } from "../status.js";
import type { ApplyContext } from "./command.js";
import type { KeyspaceState } from "./keyspace-state.js";

/** Apply uses it, so changing it takes a feature level. */
const SAMPLES_PER_RETENTION = 10;

/** 0 if the keyspace is not compacted automatically now. */
export function retentionMsOf({ record }: KeyspaceState): number {
  return record.state === Phase.KEYSPACE_SERVING ? (record.settings?.historyMs ?? 0) : 0;
}

export function isCompactable({ record }: KeyspaceState, revision: number): boolean {
  return revision > Math.max(1, record.compactedRevision);
}

/** Appends `next` and drops the compacted samples. Returns undefined if `next` is too close to the last one. */
export function withSample(
  state: KeyspaceState,
  samples: readonly RevisionSample[],
  next: RevisionSample,
): RevisionSample[] | undefined {
  const intervalMs = retentionMsOf(state) / SAMPLES_PER_RETENTION;
  const last = samples.at(-1);
  if (intervalMs === 0 || !isCompactable(state, next.revision)) return undefined;
  if (last !== undefined && (next.revision <= last.revision || next.atMs - last.atMs < intervalMs)) return undefined;
  return [...samples.filter(({ revision }) => isCompactable(state, revision)), next];
}

/** Records that the request's revision was visible by the entry's timestamp. */
export function sampleRevision({ state, request, timestamp }: ApplyContext): void {
  // The keyspace may have been recreated since the proposal.
  const revision = Math.min(decode(RevisionSample, request).revision, state.revision);
  const revisionSamples = withSample(state, state.record.revisionSamples, { atMs: timestamp, revision });
  if (revisionSamples !== undefined) state.update({ revisionSamples });
}
