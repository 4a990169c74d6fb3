/**
 * How a succeeded operation changes the pins: the key ranges in which a store keeps a manually added learner. Nothing
 * is pinned earlier, so the learner of a cancelled operation is cleaned up. Pure.
 */
import { withPin, type ClusterView, type KeyRange } from "../cluster/index.js";
import type { Proposal, Step } from "../operations/index.js";

/** All ranges of one store, as they are afterwards. */
export interface PinChange {
  readonly storeId: number;
  readonly ranges: readonly KeyRange[];
}

/**
 * Only requested operations change pins. `add-learner` pins its store, and `add-peer` and `remove-peer` unpin theirs.
 * `replace-peer` unpins the old store, and moves that pin to the new one if the new peer stays a learner. A store id of
 * 0 means that the operation has no such step.
 */
export function pinChanges({ kind, steps, regionId }: Proposal, view: ClusterView): readonly PinChange[] {
  const storeOf = (wanted: Step["kind"]) =>
    steps.flatMap((step) => (step.kind === wanted && "storeId" in step ? [step.storeId] : []))[0] ?? 0;
  if (kind === "add-learner") return changePin(regionId, storeOf("addLearner"), true, view);
  if (kind === "add-peer") return changePin(regionId, storeOf("promote"), false, view);
  if (kind !== "remove-peer" && kind !== "replace-peer") return [];
  const ended = changePin(regionId, storeOf("removePeer"), false, view);
  const isMoved = ended.length > 0 && storeOf("promote") === 0;
  return isMoved ? [...ended, ...changePin(regionId, storeOf("addLearner"), true, view)] : ended;
}

/** Pins a region on a store or unpins it. Idempotent. */
export function changePin(
  regionId: number,
  storeId: number,
  isPinned: boolean,
  { regions, pins }: ClusterView,
): readonly PinChange[] {
  const region = regions.get(regionId);
  if (region === undefined || storeId === 0 || pins.has(storeId, region) === isPinned) return [];
  return [{ storeId, ranges: withPin(pins.of(storeId), region, isPinned) }];
}
