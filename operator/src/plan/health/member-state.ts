/** Predicates and status messages about a member (a store or a PD member), shared by the parts of the plan. */
import type { MemberRecord, PdView, ProcessState } from "../observed.js";

/** Time for a started process to contact PD before it counts as unresponsive. */
export const START_GRACE_MS = 20_000;
/**
 * A view of PD younger than this was polled in this reconcile or the previous one. An age of exactly this value must
 * count as stale, because `pollPd` reports it for a view that predates a pod's deletion.
 */
export const FRESH_POLL_MS = 1_000;
/** An older view of PD is not acted on. */
export const VIEW_FRESH_MS = 5_000;
/** Time for a process that is alive but not ready to check its data and replay its log. */
const OPENING_GRACE_MS = 1_800_000;
/** Time for a pod to stop, or to get its volumes and images. */
export const POD_GRACE_MS = 300_000;
/** Exit code of DISK_LOST and STALE_IDENTITY in the error table. */
export const EXIT_DISK_LOST = 7;

/** Describes the settings in which the process differs from the spec, if any. */
export function outdatedOf(process: ProcessState): string | undefined {
  return "outdated" in process ? process.outdated : undefined;
}

/** Whether it passes its own readiness check; false where there is none. */
export function passesReadiness({ record: { process } }: { readonly record: MemberRecord }): boolean {
  return process.kind === "running" && process.isReady === true;
}

/** Whether it runs in a pod that is not ready, because of itself or a sidecar. */
export function isPodUnready(process: ProcessState): boolean {
  return process.kind === "running" && (process.isReady === false || process.unreadySidecars !== undefined);
}

/** Whether its whole pod is ready, and it is in no crash loop. */
export function servesSteadily({ process }: MemberRecord): boolean {
  return process.kind === "running" && !isPodUnready(process) && process.failingSinceMs === undefined;
}

/** Whether it may only be checking its data or replaying its log, which a restart would begin again. */
export function isOpeningData({ process }: MemberRecord, now: number): boolean {
  return process.kind === "running" && process.isReady === false && now - process.sinceMs < OPENING_GRACE_MS;
}

/** Whether it is between two runs, with no sign of trouble. */
export function isRestarting(record: MemberRecord, now: number): boolean {
  const { process, refusal } = record;
  if (hostLossOf(record) !== undefined || diskLossOf(record) !== undefined) return false;
  if (process.kind === "stopped") return refusal === undefined;
  const isInTransit = process.kind === "stopping" || (process.kind === "pending" && process.cause === "starting");
  return isInTransit && now - process.sinceMs < POD_GRACE_MS;
}

/** Whether it is too early to expect an answer from its process, which did not crash before. */
export function hasJustStarted({ process }: MemberRecord, now: number): boolean {
  return process.kind === "running" && process.failingSinceMs === undefined && now - process.sinceMs < START_GRACE_MS;
}

/** Whether it does not run, and has failed to for longer than a transient fault would explain. */
export function isStuck(record: MemberRecord, now: number): boolean {
  const { process, refusal } = record;
  if (process.kind === "running" || process.kind === "stopping" || isRestarting(record, now)) return false;
  if (process.kind === "stopped") return now - (refusal?.sinceMs ?? now) >= START_GRACE_MS;
  return now - (process.kind === "exited" ? process.failingSinceMs : process.sinceMs) >= START_GRACE_MS;
}

/** Whether it is in a crash loop, or has not started for longer than the wait for a new node would explain. */
export function isBroken(record: MemberRecord, now: number): boolean {
  const { process } = record;
  if (process.kind === "running") return process.failingSinceMs !== undefined && process.isReady !== true;
  return process.kind === "pending" ? now - process.sinceMs >= POD_GRACE_MS : isStuck(record, now);
}

/** Names an OOM kill from which the process has restarted. */
export function earlierOomKill({ process }: MemberRecord): string | undefined {
  return process.kind === "running" && process.oomKill !== undefined
    ? `it restarted after it ran ${process.oomKill}`
    : undefined;
}

/** Says how the disk is known to be lost; undefined if it is not. */
export function diskLossOf({ process, initialised, directory }: MemberRecord): string | undefined {
  if (process.kind === "exited" && process.code === EXIT_DISK_LOST) {
    return `it exited with code ${EXIT_DISK_LOST}: its disk is lost, outdated or damaged, as its log says`;
  }
  return initialised && directory === "missing" ? "its directory is gone" : undefined;
}

/** Says that its host is lost; undefined if it is not. */
export function hostLossOf({ host }: MemberRecord): string | undefined {
  if (host === undefined || host.state === "ready") return undefined;
  return `its host ${host.name} is ${host.state === "gone" ? "gone" : "not ready"}`;
}

/**
 * Says that it has been failing for `deadAfterMs`; undefined if it has not, or if its settings may be the cause. One
 * that is about to get other settings may recover, and the replacement of one that has new settings would fail too.
 */
export function failureOf(
  { process, awaitsRevision }: MemberRecord,
  deadAfterMs: number,
  now: number,
): string | undefined {
  if (awaitsRevision !== false) return undefined;
  if (!("failingSinceMs" in process) || now - process.failingSinceMs < deadAfterMs) return undefined;
  const cause = process.oomKill === undefined ? "" : `ran ${process.oomKill} and `;
  return `it ${cause}has been failing for more than ${seconds(deadAfterMs)}`;
}

/**
 * Whether the process was certainly not running when PD was polled. Only then can the view justify deleting its data: a
 * process that ran after the poll may have registered or joined since.
 */
export function hadEnded(process: ProcessState, { ageMs }: PdView, now: number): boolean {
  switch (process.kind) {
    case "exited":
      return process.atMs <= now - ageMs;
    case "pending":
      return process.sinceMs <= now - ageMs;
    case "stopped":
      return ageMs < FRESH_POLL_MS; // the stop time is unknown, so the view must be new
    case "running":
    case "stopping":
      return false;
  }
}

/** Says why the member's pod is refused or does not run yet; undefined in any other state. */
export function whyPending({ process, refusal, nodeConflict }: MemberRecord): string | undefined {
  if (process.kind !== "pending") return refusal?.why;
  return process.cause === "unschedulable" ? (nodeConflict?.why ?? process.why) : process.why;
}

/** Describes the state of a process, usually why it is not running. */
export function describeProcessState({ process }: Pick<MemberRecord, "process">): string {
  switch (process.kind) {
    case "pending":
      return process.why;
    case "stopped":
      return "it is stopped";
    case "stopping":
      return "it is stopping";
    case "running":
      return "it runs";
    case "exited": {
      if (process.oomKill !== undefined) return `it ran ${process.oomKill}`;
      if (process.signal !== null) return `it was killed by ${process.signal}`;
      return process.code === null ? "it ended" : `it exited with code ${process.code}`;
    }
  }
}

/** Formats a duration for people: tenths below ten seconds. */
export function seconds(ms: number): string {
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 1000)} s`;
}
