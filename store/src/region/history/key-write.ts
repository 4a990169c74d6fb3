/** The history rows that one write of a key leaves. Deterministic across replicas. */
import type { Origin, StoredHistory } from "@rhea/proto";
import type { HistoryClock } from "../../format/region-record.js";
import type { Row } from "../apply/write-revision.js";
import { applyLimits, historyRows, type Rows } from "./rows.js";
import { addWrite, deadlineOf, dropFutureTimes, knownDeadlineMs, unexpired, withCurrent } from "./versions.js";
import type { CurrentValue, Retention } from "./versions.js";

export interface KeyWrite {
  readonly key: string;
  readonly retention: Retention;
  /** The key's two rows before the write. */
  readonly stored: StoredHistory | undefined;
  readonly current: CurrentValue | undefined;
  /** Undefined for a deletion, and for an intent. */
  readonly next: CurrentValue | undefined;
  /** `resolve`: the write was committed at the origin's time, which may be earlier than this entry. */
  readonly kind: "write" | "resolve" | "intent";
  readonly origin: Origin;
  readonly revision: number;
}

/** Whether the write only renews the value: it keeps its revision, or has the same value and the same TTL. */
function changesNothing({ stored, current, next, revision }: KeyWrite): boolean {
  if (next === undefined || current === undefined) return false;
  if (next.revision !== revision) return true;
  if (current.ttlMs <= 0 || Buffer.compare(current.value, next.value) !== 0) return false;
  return next.ttlMs === current.ttlMs || (current.ttlMs !== Infinity && next.ttlMs === stored?.versions.at(-1)?.ttlMs);
}

export function recordWrite(rows: Rows, write: KeyWrite, clock: HistoryClock): Row[] {
  const { key, retention, stored, current, next, kind, origin, revision } = write;
  const { timeMs } = origin;
  if (stored !== undefined) dropFutureTimes(stored, Math.min(timeMs, clock.timeMs));
  const deadlineMs = deadlineOf(current, knownDeadlineMs(stored, retention), clock.timeMs);
  let history: StoredHistory;
  if (kind === "intent" || changesNothing(write)) {
    // These make sure that the key has a history row, which then knows its checksum and its deadline.
    const isKnown = stored !== undefined && stored.updatedMs >= retention.sinceMs;
    if (isKnown && (next === undefined || next.ttlMs === Infinity)) return [];
    // An expiry is left to the write that removes the value, which would otherwise record it a second time.
    history = withCurrent(stored, next ?? unexpired(current), retention, timeMs);
  } else {
    const isReplacedInTime = kind === "resolve" && deadlineMs > timeMs;
    history = withCurrent(stored, isReplacedInTime ? unexpired(current) : current, retention, timeMs, deadlineMs);
    if (!addWrite(history, next, revision, origin) && current === undefined) return [];
  }
  history.deadlineMs = kind === "intent" ? deadlineMs : deadlineOf(next, 0, timeMs);
  applyLimits(history, retention, clock);
  return historyRows(rows, key, history, revision);
}
