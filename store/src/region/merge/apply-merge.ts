/**
 * Applies the commands of a region merge: reserve (target), prepare (freezes the source), then commit, or else refuse,
 * rollback and release. Each is validated against replicated state only, so all replicas reject a late or duplicate
 * one.
 *
 * For example, to merge source S = [m, z) at epoch version 7 into target T = [a, m) at version 4:
 *
 *     T's log  reserve   T is `reserved`, and keeps serving
 *     S's log  prepare   proposed once all of T's replicas are reserved; S is `frozen`
 *     T's log  commit    proposed once all of S's replicas are frozen; T = [a, z) at version 8, and S is gone
 *
 * If a replica is not ready in time, these take the place of the commit:
 *
 *     T's log  refuse    T is `refused`, so a late commit is rejected
 *     S's log  rollback  S serves again at version 8, so a late prepare is rejected
 *     T's log  release   T is free to split or merge again
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { CommandKind, FenceMode, MergeAttempt as WireAttempt, type Command } from "@rhea/proto";
import { encodeApplied } from "../../format/command-result.js";
import type { MergeAttempt } from "../../format/merge-state.js";
import { attemptFromProto } from "../../format/merge-record.js";
import { whyUnsplittable } from "../keyspace/unsplittable.js";
import type { Region } from "../region.js";
import type { Outcome } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import type { ReplicatedState } from "../replicated-state.js";
import { prepareAbsorb } from "./commit-merge.js";
import { isInAttempt, isSameEpoch, partnerOf, whyNotMergeable } from "./rules.js";

/** Changes the region, or says why not. */
type Effect = (region: Region, state: ReplicatedState, merge: MergeAttempt, index: number) => string | undefined;

const DECIDED = "that attempt is over";

function whyNotFree(
  { mergeState, descriptor, context }: Region,
  requested: MergeAttempt["source"],
): string | undefined {
  if (mergeState !== undefined) return `it is merging with region ${partnerOf(mergeState)}`;
  const matchesRequest = descriptor.regionId === requested.regionId && isSameEpoch(descriptor.epoch, requested.epoch);
  return matchesRequest ? whyUnsplittable(descriptor, context.overlay) : "its range or members have changed";
}

const reserve: Effect = (region, state, { target, source }, index) => {
  const why = whyNotFree(region, target) ?? whyNotMergeable(region.descriptor, source);
  if (why === undefined) state.setMergeState({ state: "reserved", attempt: index, target: region.descriptor, source });
  return why;
};

const prepare: Effect = (region, state, merge) => {
  const why = whyNotFree(region, merge.source);
  if (why !== undefined) return why;
  state.setMergeState({ state: "frozen", ...merge });
  region.watchWaits.wakeAll();
  region.lockWaits.wakeAll();
  region.reservations.wakeAll();
  return undefined;
};

const refuse: Effect = (region, state, merge) => {
  if (!isInAttempt(region.mergeState, merge, "reserved")) return DECIDED;
  state.setMergeState({ state: "refused", ...merge });
  return undefined;
};

/** Bumps the epoch even if the source never froze, to fence a prepare that is still in flight. */
const rollBack: Effect = (region, state, merge) => {
  const { mergeState, descriptor } = region;
  const { epoch } = descriptor;
  if (isInAttempt(mergeState, merge, "frozen")) state.setMergeState(undefined);
  else if (mergeState?.state === "frozen" || !isSameEpoch(epoch, merge.source.epoch)) return DECIDED;
  state.setDescriptor({ ...descriptor, epoch: { ...epoch, version: epoch.version + 1 } });
  return undefined;
};

const release: Effect = (region, state, merge) => {
  if (!isInAttempt(region.mergeState, merge, "refused")) return DECIDED;
  state.setMergeState(undefined);
  region.context.merges.counts.rolledBack++;
  return undefined;
};

const attemptIn = ({ value }: Command): MergeAttempt => attemptFromProto(WireAttempt.decode(value ?? EMPTY_BYTES));

function respond(region: Region, { pending }: EntryCommand, why: string | undefined): void {
  const { regionId } = region;
  if (why === undefined) {
    pending?.sink.command(pending.id, encodeApplied(region.revision));
    region.context.onChanged(region);
  } else {
    const details = { regionId };
    pending?.sink.error(
      pending.id,
      new RheaError("OPERATION_REFUSED", `region ${regionId}: cannot merge: ${why}`, { details }),
    );
  }
}

function applying(effect: Effect) {
  return (region: Region, entryCommand: EntryCommand, index: number): Outcome => {
    const merge = attemptIn(entryCommand.command);
    let why: string | undefined;
    return {
      change: (state) => void (why = effect(region, state, merge, index)),
      respond: () => respond(region, entryCommand, why),
    };
  };
}

function commit(region: Region, entryCommand: EntryCommand, index: number): Outcome | Promise<Outcome> {
  const merge = attemptIn(entryCommand.command);
  const isOpen = isInAttempt(region.mergeState, merge, "reserved");
  // A promotion adds margins to each region once, and a merge with a neighbour that has them would skip one.
  const isFenceClosed = region.fence?.mode === FenceMode.FENCE_CLOSED;
  if (isOpen && !isFenceClosed && region.descriptor.epoch.confVer === merge.target.epoch.confVer)
    return prepareAbsorb(region, merge, () => respond(region, entryCommand, undefined));
  // Members that were reset by force need not be on the source's stores.
  const why = isFenceClosed ? "it is fenced" : "its members were set by force";
  return applying((...args) => refuse(...args) ?? why)(region, entryCommand, index);
}

/** Handlers for `apply/standalone.ts`. */
export const APPLY_MERGE = {
  [CommandKind.CMD_MERGE_RESERVE]: applying(reserve),
  [CommandKind.CMD_MERGE_PREPARE]: applying(prepare),
  [CommandKind.CMD_MERGE_COMMIT]: commit,
  [CommandKind.CMD_MERGE_REFUSE]: applying(refuse),
  [CommandKind.CMD_MERGE_ROLLBACK]: applying(rollBack),
  [CommandKind.CMD_MERGE_RELEASE]: applying(release),
};
