/**
 * Decides when to truncate (compact) one group's log, and holds the `truncate` record until the next Ready cycle writes
 * it.
 *
 * The log is never truncated beyond what the state machine has stored durably, because a restart replays it from there.
 * A planned truncation is dropped if an installed snapshot has passed it meanwhile.
 */
import type { GroupLog, LogRecord } from "../../log/api.js";
import type { HostLimits } from "../api.js";
import { truncationTarget, type Follower } from "./truncation.js";

/** Applying this many entries triggers a check at once. Otherwise periodic maintenance does. */
const CHECK_EVERY_ENTRIES = 1024;

export class LogTruncator {
  readonly #log: GroupLog;
  readonly #limits: HostLimits;
  #leaderTruncatedIndex = 0;
  #wanted = 0;
  #lastCheckedApplied = 0;

  constructor(log: GroupLog, limits: HostLimits) {
    this.#log = log;
    this.#limits = limits;
  }

  /** Records where the leader's log begins; 0 for a new leader, which has not reported it yet. */
  setLeaderTruncatedIndex(index: number): void {
    this.#leaderTruncatedIndex = index;
  }

  isCheckDue(applied: number): boolean {
    return applied - this.#lastCheckedApplied >= CHECK_EVERY_ENTRIES;
  }

  /**
   * Plans a truncation up to `durableIndex` at most, and returns whether there is one. `followers` returns a leader's
   * live followers, or undefined on a follower; it is called only if there is something to truncate.
   */
  check(applied: number, durableIndex: number, followers: () => readonly Follower[] | undefined): boolean {
    this.#lastCheckedApplied = applied;
    const { truncatedIndex, liveBytes } = this.#log;
    const durable = Math.min(applied, durableIndex);
    if (durable <= truncatedIndex) return false;
    const { maxLogEntries: maxEntries, maxLogBytes: maxBytes } = this.#limits;
    const target = truncationTarget({
      truncatedIndex,
      durableIndex: durable,
      liveBytes,
      maxEntries,
      maxBytes,
      followers: followers(),
      leaderTruncatedIndex: this.#leaderTruncatedIndex,
    });
    if (target <= truncatedIndex) return false;
    this.#wanted = target;
    return true;
  }

  /** Returns the planned truncation's record, once. */
  takeRecord(): LogRecord | undefined {
    const index = this.#wanted;
    if (index <= this.#log.truncatedIndex) return undefined;
    this.#wanted = 0;
    return { kind: "truncate", groupId: this.#log.groupId, index, term: this.#log.term(index) };
  }
}
