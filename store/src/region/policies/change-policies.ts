/** Applies the commands that change a region's policies, and divides their parts at a split. */
import { EMPTY_BYTES, RheaError, intersection, overlaps, subtractRanges, toLatin1 } from "@rhea/common";
import type { KeyRange } from "@rhea/common";
import { FenceMode, LostInterval, KeyPolicy, POLICY_LIMITS, PolicyPart } from "@rhea/proto";
import { asksForNothing, inventoryKey, toBytes, type Command } from "@rhea/proto";
import { POLICIES } from "../../format/keys.js";
import type { HistoryClock } from "../../format/region-record.js";
import { encodeEnvelope } from "../../format/value-envelope.js";
import type { StateChange } from "../apply/outcome.js";
import { writeRevision, type Row } from "../apply/write-revision.js";
import { CLOCK_SKEW_MS, isSettled } from "../history/clock.js";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";
import { encodeParts, isOf, partOf, type Part } from "./policy-index.js";

/** About the memory of a part without its policy. */
const PART_BYTES = 1_024;

const rangeOf = ({ key, endKey }: Command): KeyRange => ({ start: toLatin1(key), end: toLatin1(endKey) });

/** The rows that change if the region's parts become `next`, in which the unchanged ones are the same objects. */
function changedRows(region: Region, next: readonly Part[]): Row[] {
  const changed = new Set(region.policies.parts).symmetricDifference(new Set(next));
  const byStart = Map.groupBy(next, ({ start }) => start);
  return [...new Set([...changed].map(({ start }) => start))].sort().map((start) => {
    const [key, parts] = [POLICIES + start, byStart.get(start)];
    return { key, envelope: parts && encodeEnvelope(key, encodeParts(parts), region.revision + 1) };
  });
}

function replaceParts(region: Region, next: readonly Part[]): StateChange {
  const rows = changedRows(region, next);
  return (state) => {
    if (rows.length > 0) writeRevision(region, state, rows);
  };
}

/** History stays complete through a change of its limits, except that existing rows end by the former age. */
function timesAfter(before: Part | undefined, { history }: KeyPolicy, nowMs: number) {
  const formerAgeMs = before?.policy.history?.maxAgeMs;
  if (history === null || before === undefined || formerAgeMs === undefined)
    return { sinceMs: history === null ? 0 : nowMs, extendedAtMs: 0, formerMaxAgeMs: 0, gaps: [] };
  const { sinceMs, extendedAtMs, formerMaxAgeMs, gaps } = before;
  if (history.maxAgeMs <= formerAgeMs) return { sinceMs, extendedAtMs, formerMaxAgeMs, gaps };
  const hasOlderRows = nowMs - extendedAtMs < formerAgeMs;
  return {
    sinceMs,
    gaps,
    extendedAtMs: nowMs,
    formerMaxAgeMs: hasOlderRows ? Math.min(formerMaxAgeMs, formerAgeMs) : formerAgeMs,
  };
}

/** A team's prefixes begin with the same segment, so that no team can use up another's share of the memory. */
function bytesOfGroup(parts: readonly Part[], { prefix }: KeyPolicy): number {
  const group = parts.filter(({ policy }) => policy.prefix.split("/", 1)[0] === prefix.split("/", 1)[0]);
  return group.reduce((sum, { policy }) => sum + PART_BYTES + toBytes(KeyPolicy, policy).length, 0);
}

/** Applies CMD_SET_POLICY at the Unix time `nowMs`. */
export function prepareSetPolicy(region: Region, command: Command, nowMs: number): RheaError | StateChange {
  const [policy, range] = [KeyPolicy.decode(command.value ?? EMPTY_BYTES), rangeOf(command)];
  const isOwn = isOf(inventoryKey(policy));
  const isCrowded = (parts: readonly Part[]): boolean =>
    parts.filter((part) => !isOwn(part)).length >= POLICY_LIMITS.overlapping;
  if (!asksForNothing(policy) && region.policies.across(range).some(isCrowded)) {
    const why = `${POLICY_LIMITS.overlapping} other RheaData with history, rules or driftPolicy: Reject cover its keys`;
    return new RheaError("INVALID_ARGUMENT", `RheaData ${policy.name}: ${why}: give them separate prefixes`);
  }
  const { parts } = region.policies;
  const former = parts.filter((part) => isOwn(part) && overlaps(part, range));
  const outside = former.flatMap((part) => subtractRanges(part, [range]).map((rest) => ({ ...part, ...rest })));
  const inside = [
    ...former.map((part) => ({ ...intersection(part, range), policy, ...timesAfter(part, policy, nowMs) })),
    ...subtractRanges(range, former).map((rest) => ({ ...rest, policy, ...timesAfter(undefined, policy, nowMs) })),
  ];
  const others = parts.filter((part) => !former.includes(part));
  const next = [...others, ...outside, ...(asksForNothing(policy) ? [] : inside)];
  if (bytesOfGroup(next, policy) <= Math.max(POLICY_LIMITS.groupBytes, bytesOfGroup(parts, policy)))
    return replaceParts(region, next);
  const why = `the policies under its first path segment would take over ${POLICY_LIMITS.groupBytes} bytes of one region`;
  return new RheaError("INVALID_ARGUMENT", `RheaData ${policy.name}: ${why}: use fewer RheaData, or smaller rules`);
}

/** Applies CMD_RESTORE_POLICY. */
export function prepareRestorePolicy(region: Region, command: Command): StateChange {
  const { parts } = region.policies;
  const restored = partOf(PolicyPart.decode(command.value ?? EMPTY_BYTES));
  const missing = subtractRanges(rangeOf(command), parts.filter(isOf(inventoryKey(restored.policy))));
  return replaceParts(region, [...parts, ...missing.map((range) => ({ ...restored, ...range }))]);
}

/** Applies CMD_FINISH_POLICIES. A repeat replaces its gap, and gaps end with the age of the history. */
export function prepareFinishPolicies(region: Region, { value }: Command): StateChange {
  const gap = value && LostInterval.decode(value);
  const finished = (part: Part): Part => {
    const { end } = intersection(part, region.descriptor);
    const { history } = part.policy;
    if (gap === null || history === null) return end === part.end ? part : { ...part, end };
    const isKept = ({ fromMs, untilMs }: LostInterval): boolean =>
      fromMs !== gap.fromMs && untilMs > gap.untilMs - history.maxAgeMs;
    return { ...part, end, gaps: [...part.gaps.filter(isKept), gap] };
  };
  return replaceParts(region, region.policies.parts.map(finished));
}

/**
 * Follows the correction of a history time that was ahead. The times that it has given out become a gap, because they
 * will come again. Versions may have been deleted for an age that they did not have.
 */
export function correctPolicyTimes(region: Region, wrong: HistoryClock, nowMs: number): StateChange {
  const corrected = (part: Part): Part => {
    const { history } = part.policy;
    if (history === null) return part;
    const gap = { fromMs: wrong.skippedUntilMs - 1, untilMs: wrong.timeMs + 1 };
    const isNear = ({ fromMs, untilMs }: LostInterval): boolean =>
      fromMs < gap.untilMs + CLOCK_SKEW_MS && untilMs > gap.fromMs - CLOCK_SKEW_MS;
    for (const { fromMs, untilMs } of part.gaps.filter(isNear))
      [gap.fromMs, gap.untilMs] = [Math.min(gap.fromMs, fromMs), Math.max(gap.untilMs, untilMs)];
    const gaps = [...part.gaps.filter((each) => !isNear(each) && each.untilMs > nowMs - history.maxAgeMs), gap];
    const sinceMs = Math.min(nowMs, Math.max(part.sinceMs, isSettled(wrong) ? wrong.timeMs - history.maxAgeMs : 0));
    return { ...part, gaps, sinceMs, extendedAtMs: Math.min(nowMs, part.extendedAtMs) };
  };
  return replaceParts(region, region.policies.parts.map(corrected));
}

/**
 * Gives each side of a split its own parts, because a region sees only its own rows. Call it just before the split. A
 * standby's rows must stay those of its primary, so they are divided when it is promoted.
 */
export function dividePolicies(parent: Region, state: ReplicatedState, splitKeys: readonly string[]): void {
  if (parent.fence?.mode === FenceMode.FENCE_MIRROR) return;
  const divide = (part: Part): Part[] => {
    const cuts = splitKeys.filter((key) => key > part.start && key < part.end);
    if (cuts.length === 0) return [part];
    return [part.start, ...cuts].map((start, at) => ({ ...part, start, end: cuts[at] ?? part.end }));
  };
  replaceParts(parent, parent.policies.parts.flatMap(divide))(state);
}
