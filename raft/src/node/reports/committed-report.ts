import type { Entry, PeerId } from "../../core/types.js";
import type { RaftObserver } from "../host-api.js";

/** Calls `observer.onCommitted` in the form that its parameter count selects. */
export function reportCommitted(
  observer: RaftObserver | undefined,
  peer: { readonly groupId: number; readonly peerId: PeerId; readonly term: number },
  entries: readonly Entry[],
): void {
  if (observer?.onCommitted === undefined) return;
  const termOrEntries = observer.onCommitted.length === 3 ? entries : peer.term;
  observer.onCommitted(peer.groupId, peer.peerId, termOrEntries as number & readonly Entry[], entries);
}
