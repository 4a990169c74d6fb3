/**
 * Keeps a name's revision from falling when its keyspace is deleted and another takes the name. A watcher that resumed
 * at its old revision would otherwise be accepted, and miss writes.
 *
 * A deletion leaves one row with the last revision. That row is no part of a keyspace: it counts against no quota, and
 * stays when the empty region is merged away. The next keyspace of that name removes it when it begins to serve.
 */
import { KeyspaceState as Phase, rulesAt } from "@rhea/proto";
import type { KeyspaceState } from "./keyspace-state.js";

/** A watch resumes one above the last revision that it saw, and fails only if that is below the compacted revision. */
export const MIN_REVISION_STEP = 2;

/** Call it before a keyspace is deleted. One that never served a write leaves nothing. */
export function saveFormerRevision(state: KeyspaceState, featureLevel: number): void {
  if (!rulesAt(featureLevel).keepsFormerRevision) return;
  const { state: phase, replaced, compactedRevision } = state.record;
  // A replacement that is still loading has its predecessor's revision as the compacted one.
  const served = phase === Phase.KEYSPACE_SERVING ? state.revision : replaced === null ? 0 : compactedRevision;
  if (served > Math.max(1, state.formerRevision)) state.setFormerRevision(served);
}

/** Call it when a keyspace begins to serve. Returns the revision up to which it must be compacted; 0: none. */
export function takeFormerRevision(state: KeyspaceState): number {
  const { formerRevision } = state;
  if (formerRevision === 0) return 0;
  state.setFormerRevision(0);
  return formerRevision + MIN_REVISION_STEP;
}
