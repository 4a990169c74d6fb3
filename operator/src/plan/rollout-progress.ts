/** Follows the members that a rollout has reached, and fails it when one of them misses the deadline. */
import type { DesiredCluster } from "../api/resolve.js";
import { cannotStartOutdated, hasServedSpec } from "./last-good.js";
import {
  VIEW_FRESH_MS,
  diskLossOf,
  describeProcessState,
  hostLossOf,
  isOpeningData,
  isPodUnready,
  seconds,
  whyPending,
} from "./member-state.js";
import type { MemberRecord, Observed } from "./observed.js";
import type { Component, Revision, RolloutState } from "./revision-state.js";

interface ProgressInput {
  readonly component: Component;
  readonly members: readonly MemberRecord[];
  readonly lastGood: (record: MemberRecord) => Revision | undefined;
  readonly observed: Observed;
  readonly desired: DesiredCluster;
  readonly now: number;
}

/** Returns the next state. A member that has no good revision to return to has no deadline either. */
export function trackProgress(input: ProgressInput, before: RolloutState): RolloutState {
  const { members, lastGood, observed, desired, now } = input;
  const { generation, suspend } = desired;
  const revertible = members.filter((record) => lastGood(record) !== undefined);
  if (revertible.length === 0 || suspend) return { updating: {} };
  // If the last good revision no longer starts, only the spec's can bring a member back, so it is tried again.
  const isHeld = before.failure?.generation === generation && !members.some((each) => cannotStartOutdated(each, now));
  if (isHeld) return { updating: {}, failure: before.failure };
  const isProven = members.some(hasServedSpec);
  const updating = Object.fromEntries(
    revertible.flatMap((record) => {
      const { name, servedRevision, refusal } = record;
      // The pod tells it too, in case the state was lost.
      const isReached = name in before.updating || (runsSpec(record) && (servedRevision !== undefined || !isProven));
      if (!isReached || hasServedSpec(record)) return [];
      if (lacksNodeOrDisk(record)) return [[name, null] as const];
      const hasBegun = runsSpec(record) || refusal !== undefined;
      return [[name, before.updating[name] ?? (hasBegun ? observed.wallMs : null)] as const];
    }),
  );
  const [message] = revertible.flatMap((record) => failureOf(record, updating[record.name], input) ?? []);
  return message === undefined ? { updating } : { updating: {}, failure: { generation, message } };
}

function runsSpec({ podRevision, process }: MemberRecord): boolean {
  return podRevision !== undefined && podRevision.outdated === undefined && process.kind !== "stopping";
}

/** In that case, no revision could serve. */
function lacksNodeOrDisk(record: MemberRecord): boolean {
  const isCordonedOff = record.nodeConflict?.cause === "cordoned" && record.process.kind === "pending";
  return isCordonedOff || hostLossOf(record) !== undefined || diskLossOf(record) !== undefined;
}

/** A member that has served with the spec's revision can still fail the rollout, by a crash loop. */
function failureOf(
  record: MemberRecord,
  sinceWallMs: number | null | undefined,
  input: ProgressInput,
): string | undefined {
  const { component, observed, desired, now } = input;
  const { name, process } = record;
  const crashingMs = runsSpec(record) && process.kind === "exited" ? now - process.failingSinceMs : 0;
  const elapsedMs = Math.max(crashingMs, observed.wallMs - (sinceWallMs ?? observed.wallMs));
  const { progressDeadlineMs: deadlineMs } = desired;
  if (deadlineMs === 0 || elapsedMs < deadlineMs || lacksNodeOrDisk(record) || isOpeningData(record, now))
    return undefined;
  if (process.kind === "running" ? !isPodUnready(process) : process.kind === "stopping") return undefined;
  const { settings, outdated = "" } = input.lastGood(record) ?? {};
  // The last store to get an image raises the feature level when it registers, and only PD can tell.
  const isLevelUnknown = (observed.view?.ageMs ?? Infinity) > VIEW_FRESH_MS;
  const changesImage = desired.image !== undefined && settings?.["image"] !== desired.image;
  if (component === "store" && changesImage && isLevelUnknown) return undefined;
  return `the change of ${outdated} is undone, because ${name} did not serve within ${seconds(deadlineMs)}: ${causeOf(record)}`;
}

/** The undo deletes the pod and its log, so the cause includes the process's last message. */
function causeOf(record: MemberRecord): string {
  const { process } = record;
  if (process.kind === "running") return `${process.unreadySidecars ?? "its process"} is not ready`;
  const message = process.kind === "exited" && process.message !== undefined ? ` (${process.message})` : "";
  return whyPending(record) ?? `${describeProcessState(record)}${message}`;
}
