/**
 * The rules of one key's history (docs/internals/history.md). Pure. Apply stores their results, so changing one needs a
 * feature level.
 */
import { EMPTY_BYTES, crc32 } from "@rhea/common";
import {
  ChangeKind,
  POLICY_LIMITS,
  dropValuesBeyondLimit,
  type HistoryLimits,
  type KeyVersion,
  type Origin,
} from "@rhea/proto";
import type { StoredHistory, StoredVersion } from "@rhea/proto";
import type { Part } from "../policies/policy-index.js";
import { CLOCK_SKEW_MS } from "./clock.js";

const { CHANGE_PUT, CHANGE_DELETE, CHANGE_EXPIRE } = ChangeKind;

/** What the policies of a key keep together: the most that any of them asks for. */
export interface Retention {
  readonly versions: number;
  readonly maxAgeMs: number;
  /** Every write since this Unix time has left a version. */
  readonly sinceMs: number;
  /** The end of the last time whose changes are lost; 0 if there is none. */
  readonly gapEndMs: number;
}

export const keepsHistory = ({ policy }: Part): boolean => policy.history !== null;

export function retentionOf(parts: readonly Part[]): Retention | undefined {
  let most: Retention | undefined;
  for (const { policy, sinceMs, gaps } of parts) {
    if (policy.history === null) continue;
    most = {
      versions: Math.max(policy.history.versions, most?.versions ?? 0),
      maxAgeMs: Math.max(policy.history.maxAgeMs, most?.maxAgeMs ?? 0),
      sinceMs: Math.min(sinceMs, most?.sinceMs ?? Infinity),
      gapEndMs: gaps.reduce((endMs, { untilMs }) => Math.max(endMs, untilMs), most?.gapEndMs ?? 0),
    };
  }
  return most;
}

/** The Unix time since which a key without a history is known not to have changed. Infinity: none is kept. */
export function completeSinceMs(parts: readonly Part[], nowMs: number): number {
  const sinceOf = ({ policy: { history }, sinceMs, extendedAtMs, formerMaxAgeMs }: Part): number =>
    history === null
      ? Infinity
      : Math.max(sinceMs, nowMs - history.maxAgeMs, Math.min(extendedAtMs, nowMs - formerMaxAgeMs));
  return Math.min(...parts.map(sinceOf));
}

/** A key's own row. `ttlMs` is the time that it has left: Infinity without a TTL, and 0 or less once it has expired. */
export interface CurrentValue {
  readonly value: Uint8Array;
  readonly revision: number;
  readonly ttlMs: number;
}

/** The value as if its TTL had not ended yet. */
export const unexpired = (current: CurrentValue | undefined): CurrentValue | undefined =>
  current && current.ttlMs <= 0 ? { ...current, ttlMs: 1 } : current;

/** The stored time at which the key's TTL ends; 0 if there is none, or it is from before the policy. */
export const knownDeadlineMs = (stored: StoredHistory | undefined, retention: Retention | undefined): number =>
  stored !== undefined && stored.updatedMs >= (retention?.sinceMs ?? 0) ? stored.deadlineMs : 0;

/**
 * The history time at which the value's TTL ends; 0 if it has none. TTLs run on region time, which may lag, so a known
 * deadline moves if the value has outlived it.
 */
export function deadlineOf(current: CurrentValue | undefined, knownMs: number, nowMs: number): number {
  if (current === undefined || current.ttlMs === Infinity) return 0;
  return knownMs > (current.ttlMs > 0 ? nowMs : 0) ? knownMs : nowMs + current.ttlMs;
}

function emptyHistory(wasAbsent: boolean): StoredHistory {
  return {
    versions: [],
    wasAbsent,
    checksum: 0,
    updatedMs: 0,
    index: EMPTY_BYTES,
    maxAgeMs: 0,
    deadlineMs: 0,
    purgedMs: 0,
  };
}

/** The history time keeps versions in the order of their times. Those of level 14 have their leaders' wall times. */
function append({ versions }: StoredHistory, kind: ChangeKind, atMs: number): KeyVersion {
  const timeMs = Math.max(atMs, versions.at(-1)?.timeMs ?? 0);
  const version = { kind, revision: 0, timeMs, author: "", value: null, ttlMs: 0, isUnrecorded: false };
  versions.push(version);
  return version;
}

/**
 * Completes a stored history from the key's own row, and may change `stored` for it. The last version gets its value.
 * An expiry, and any change that has left no version, become versions too. The expiry is dated at `deadlineMs`.
 */
export function withCurrent(
  stored: StoredHistory | undefined,
  current: CurrentValue | undefined,
  retention: Retention | undefined,
  nowMs: number,
  deadlineMs = nowMs + (current?.ttlMs ?? 0),
): StoredHistory {
  const { sinceMs = Infinity, maxAgeMs = 0, gapEndMs = 0 } = retention ?? {};
  const history = stored ?? emptyHistory(current === undefined);
  let last = history.versions.at(-1);
  const isLast = history.maxAgeMs > 0 && last?.kind === CHANGE_PUT && last.revision === current?.revision;
  const checksum = isLast ? history.checksum : current === undefined ? 0 : crc32(current.value);
  if ((last?.kind === CHANGE_PUT) !== (current !== undefined) || checksum !== history.checksum) {
    // It was made before history was kept, unless a restore or a failover has lost its version.
    const latestMs = gapEndMs > history.updatedMs ? Math.min(gapEndMs, nowMs) : nowMs;
    const timeMs = stored !== undefined && stored.updatedMs >= sinceMs ? latestMs : 0;
    last = append(history, current === undefined ? CHANGE_DELETE : CHANGE_PUT, timeMs);
    last.isUnrecorded = true;
  }
  history.checksum = checksum;
  if (current === undefined || last === undefined) return history;
  // A restore gives the value a new revision.
  [last.value, last.revision] = [current.value, current.revision];
  // If the TTL of its write is not known, that which it had left when it was first known to be there takes its place.
  const knownForMs = Math.max(0, nowMs - Math.max(last.timeMs, sinceMs, nowMs - maxAgeMs));
  const writtenTtlMs = last.ttlMs || Math.max(1, current.ttlMs + knownForMs);
  // A renewal may have given it a longer one.
  last.ttlMs = current.ttlMs === Infinity ? 0 : Math.max(writtenTtlMs, current.ttlMs);
  if (current.ttlMs <= 0) {
    append(history, CHANGE_EXPIRE, Math.min(deadlineMs, nowMs));
    history.checksum = 0;
  }
  return history;
}

/** Adds a write to a history that is complete. Deleting an absent key is no change, for which it returns false. */
export function addWrite(
  history: StoredHistory,
  next: CurrentValue | undefined,
  revision: number,
  origin: Origin,
): boolean {
  if (next === undefined && history.versions.at(-1)?.kind !== CHANGE_PUT) return false;
  const ttlMs = next === undefined || next.ttlMs === Infinity ? 0 : next.ttlMs;
  const { author, timeMs } = origin;
  const added = append(history, next === undefined ? CHANGE_DELETE : CHANGE_PUT, timeMs);
  [added.revision, added.author, added.ttlMs] = [revision, author, ttlMs];
  // Either their clock or this write's was wrong, so their times are only upper bounds.
  for (const version of history.versions) version.isUnrecorded ||= version.timeMs > timeMs + CLOCK_SKEW_MS;
  history.checksum = next === undefined ? 0 : crc32(next.value);
  return true;
}

/** Drops the oldest versions, and the values beyond the limit on bytes. */
export function trim(history: StoredHistory, { versions: count, maxAgeMs }: HistoryLimits, nowMs: number): void {
  const { versions } = history;
  const atCutoff = versions.findLastIndex(({ timeMs }) => timeMs <= nowMs - maxAgeMs);
  if (versions.splice(0, Math.max(versions.length - count, atCutoff)).length > 0) history.wasAbsent = false;
  dropValuesBeyondLimit(versions, versions.length - 1);
}

/** Takes the times from versions that a wrong clock has dated in the future. They were written by `nowMs`. */
export function dropFutureTimes(history: StoredHistory, nowMs: number): void {
  if (!isDatedAhead(history, nowMs)) return;
  for (const version of history.versions)
    if (version.timeMs > nowMs) [version.timeMs, version.isUnrecorded] = [nowMs, true];
  history.purgedMs = Math.min(history.purgedMs, nowMs);
}

const isDatedAhead = ({ versions }: StoredHistory, nowMs: number): boolean =>
  (versions.at(-1)?.timeMs ?? 0) > nowMs + CLOCK_SKEW_MS;

/** The limits of a key. Without a policy, it keeps the age that it had last. Undefined for such a row of level 14. */
export function limitsOf({ maxAgeMs }: StoredHistory, retention: Retention | undefined): HistoryLimits | undefined {
  return retention ?? (maxAgeMs === 0 ? undefined : { versions: POLICY_LIMITS.maxVersions, maxAgeMs });
}

/** When the history next loses a version, or ends. 0: it is beyond its limits. Infinity: only a write changes it. */
export function trimDueMs(history: StoredHistory, retention: Retention | undefined, nowMs: number): number {
  const { versions, updatedMs, maxAgeMs } = history;
  const limits = limitsOf(history, retention);
  if (limits === undefined) return Infinity;
  if (maxAgeMs !== limits.maxAgeMs || versions.length > limits.versions || isDatedAhead(history, nowMs)) return 0;
  const [first, second] = versions;
  if (second === undefined && first?.kind === CHANGE_PUT && retention !== undefined) return Infinity;
  return ((second ?? first)?.timeMs ?? updatedMs) + maxAgeMs;
}

/** Whether a history that was trimmed at `nowMs` has nothing left to tell. */
export function hasEnded(history: StoredHistory, retention: Retention | undefined, nowMs: number): boolean {
  const dueMs = trimDueMs(history, retention, nowMs);
  return history.versions.length <= 1 && dueMs > 0 && dueMs <= nowMs;
}

/**
 * The version that was current at a time since which the history is complete. Undefined if the key was absent, and a
 * text that says why if that is not known.
 */
export function versionAt(
  { versions, wasAbsent }: StoredHistory,
  atMs: number,
  gapEndMs: number,
): StoredVersion | string | undefined {
  const at = versions.findLastIndex(({ timeMs }) => timeMs <= atMs);
  const [version, next] = [versions[at], versions[at + 1]];
  if (next?.isUnrecorded === true) return "the time of its next change was not recorded, or came from a wrong clock";
  if (version === undefined)
    return wasAbsent ? undefined : `its versions before ${new Date(next?.timeMs ?? 0).toISOString()} were trimmed`;
  // Another region may still have the wrong time for the rest of its transaction.
  if (version.isUnrecorded && version.timeMs > 0 && atMs < gapEndMs) return "its last change came from a wrong clock";
  if (version.kind !== CHANGE_PUT) return undefined;
  return version.value === null ? "its value was purged, or dropped for its size" : version;
}
