import type { MemberRecord, PdView, ProcessState } from "./observed.js";

/** A process may take this long to be heard by PD before it counts as silent. */
export const START_GRACE_MS = 20_000;
/** An answer of PD younger than this was asked for at this look, or at the one before. */
export const JUST_POLLED_MS = 1_000;
/** Exit code of DISK_LOST and STALE_IDENTITY in the error table. */
export const EXIT_DISK_LOST = 7;

/** In words, what of its settings is not as wanted. */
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

/** Names an OOM kill from which the process has restarted. */
export function earlierOomKill({ process }: MemberRecord): string | undefined {
  return process.kind === "running" && process.oomKill !== undefined
    ? `it restarted after it ran ${process.oomKill}`
    : undefined;
}

/** Says how the disk is known to be lost; undefined if it is not. */
export function diskLossOf({ process, initialised, directory }: MemberRecord): string | undefined {
  if (process.kind === "exited" && process.code === EXIT_DISK_LOST) {
    return `it exited with code ${EXIT_DISK_LOST}: its identity is lost or outdated`;
  }
  return initialised && directory === "missing" ? "its directory is gone" : undefined;
}

/** Says that its host is lost; undefined if it is not. */
export function hostLossOf({ host }: MemberRecord): string | undefined {
  if (host === undefined || host.state === "ready") return undefined;
  return `its host ${host.name} is ${host.state === "gone" ? "gone" : "not ready"}`;
}

/** Says that it has been failing for `deadAfterMs`; undefined if it has not. */
export function failureOf({ process }: MemberRecord, deadAfterMs: number, now: number): string | undefined {
  if (!("failingSinceMs" in process) || now - process.failingSinceMs < deadAfterMs) return undefined;
  const cause = process.oomKill === undefined ? "" : `ran ${process.oomKill} and `;
  return `it ${cause}has been failing for more than ${seconds(deadAfterMs)}`;
}

/** Whether a process had certainly ended, or had not begun, when PD was asked. */
export function hadEnded(process: ProcessState, { ageMs }: PdView, now: number): boolean {
  switch (process.kind) {
    case "exited":
      return process.atMs <= now - ageMs;
    case "pending":
      return process.sinceMs <= now - ageMs;
    case "stopped":
      return ageMs < JUST_POLLED_MS; // it was seen to be stopped at this look, and PD was asked at this look
    case "running":
    case "stopping":
      return false;
  }
}

/** Says in words why a process does not run. */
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
