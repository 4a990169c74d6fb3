import type { Entry, PeerId } from "../../core/types.js";
import type { RaftObserver } from "../host-api.js";

/**
 * Tells the observer about committed entries before they are applied. The public callback has two forms, and both must
 * keep working: a function that declares exactly three parameters gets `(groupId, peerId, entries)`, and any other gets
 * `(groupId, peerId, term, entries)`.
 */
export function reportCommitted(
  observer: RaftObserver | undefined,
  peer: { readonly groupId: number; readonly peerId: PeerId; readonly term: number },
  entries: readonly Entry[],
): void {
  if (observer?.onCommitted === undefined) return;
  const termOrEntries = observer.onCommitted.length === 3 ? entries : peer.term;
  observer.onCommitted(peer.groupId, peer.peerId, termOrEntries as number & readonly Entry[], entries);
}
