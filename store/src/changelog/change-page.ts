/**
 * Builds one page of a watch response from changelog entries, filtered by key range and limited in size. Pure.
 *
 * The page holds every change of the range from `from` up to `until`, where the watcher resumes. `until` only moves
 * back, as limits are reached, so a full page skips nothing.
 */
import { firstWhere, fromLatin1, isInRange, type KeyRange } from "@rhea/common";
import type { ChangeMarkInit, ChangesPageInit, KeyChangeInit } from "@rhea/proto";
import { isBefore, sizeOf, type KeyChange, type LogPosition } from "../format/changes.js";

/** A page ends when this many bytes of changes have been examined, whether they were in its range or not. */
export const SEEN_BYTES = 4 << 20;

/** What a watcher asks of one region. */
export interface Query extends KeyRange {
  readonly withPrevious: boolean;
  readonly maxBytes: number;
  /** Identifies the region's history, to detect positions from another one. */
  readonly history: number;
}

/**
 * The first position at or after the given one where the range can have a change. Clamping keeps keys outside the range
 * from leaking to the client.
 */
export function within({ start, end }: KeyRange, { step, key }: LogPosition): LogPosition {
  if (end !== "" && key >= end) return { step: step + 1, key: start };
  return { step, key: key < start ? start : key };
}

export function positionToWire(query: Query, position: LogPosition): ChangeMarkInit {
  const { step, key } = within(query, position);
  const { start, history } = query;
  return key === start ? { step, history } : { step, history, key: fromLatin1(key) };
}

export class ChangePage {
  /** Total size of the changes examined so far. */
  seenBytes = 0;
  readonly #query: Query;
  readonly #from: LogPosition;
  /** The changes that it holds. */
  readonly taken: KeyChange[] = [];
  #bytes = 0;
  /** The page's exclusive end position. */
  #until: LogPosition;

  constructor(query: Query, from: LogPosition, until: LogPosition) {
    this.#query = query;
    this.#from = from;
    this.#until = until;
  }

  /** Adds the next changes in order. Returns false once the page is full. */
  add(changes: readonly KeyChange[]): boolean {
    const { start, end, maxBytes } = this.#query;
    for (let at = firstFrom(changes, this.#from); at < changes.length; at++) {
      const change = changes[at];
      if (change === undefined || !isBefore(change, this.#until)) return false;
      if (this.#bytes >= maxBytes || this.seenBytes >= SEEN_BYTES) {
        this.#until = change;
        return false;
      }
      this.seenBytes += sizeOf(change);
      if (isInRange(change.key, start, end)) this.#take(change);
      else if (changes[at + 1]?.step === change.step) {
        // One write may have thousands of keys, each with a watcher.
        const next = within(this.#query, change);
        if (!isBefore(next, this.#until)) return false;
        at = firstFrom(changes, next) - 1;
      }
    }
    return true;
  }

  /** Ends the page early. All changes before `position` must have been added. */
  endAt(position: LogPosition): void {
    if (isBefore(position, this.#until)) this.#until = position;
  }

  #take(change: KeyChange): void {
    const { step, kind, key, value, transactionId, expiryGroup, keptRevision } = change;
    const wanted = {
      step,
      kind,
      key,
      value,
      transactionId,
      expiryGroup,
      keptRevision,
      previous: this.#query.withPrevious ? change.previous : undefined,
    };
    this.#bytes += sizeOf(wanted);
    this.taken.push(wanted);
  }

  get until(): LogPosition {
    return this.#until;
  }

  get isEmpty(): boolean {
    return this.taken.length === 0;
  }

  /**
   * `head` is the position after the region's newest change. `isSettled` means that no transaction has an unresolved
   * write in the range at that position.
   */
  finish(head: LogPosition, isSettled = false): ChangesPageInit {
    const next = isBefore(this.#until, this.#from) ? this.#from : this.#until;
    return {
      changes: this.taken.map(changeToWire),
      next: positionToWire(this.#query, next),
      more: isBefore(next, head),
      consistent: isSettled && !isBefore(next, head),
    };
  }
}

function changeToWire({
  step,
  kind,
  key,
  value,
  previous: wanted,
  transactionId,
  expiryGroup,
  keptRevision,
}: KeyChange): KeyChangeInit {
  const [previous, previousOmitted] = wanted === "omitted" ? [undefined, true] : [wanted, false];
  return {
    step,
    kind,
    key: fromLatin1(key),
    value,
    previous,
    previousOmitted,
    transactionId,
    expiryGroup,
    keptRevision,
  };
}

function firstFrom(changes: readonly LogPosition[], from: LogPosition): number {
  return firstWhere(changes, (change) => !isBefore(change, from));
}
