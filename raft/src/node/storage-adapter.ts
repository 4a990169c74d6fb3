/** The log of one group as the core reads it. */
import { EMPTY_BYTES } from "@rhea/common";
import { containsConfChange } from "../core/find-conf-change.js";
import { SnapshotTemporarilyUnavailableError } from "../core/index.js";
import type { ConfState, Entry, HardState, Snapshot, Storage } from "../core/types.js";
import type { GroupLog } from "../log/api.js";

/** What the group knows beside its log. */
export interface AppliedState {
  /** Index up to which a snapshot, saved now, is certain to reach; 0 when the state machine makes none. */
  readonly snapshotIndex: number;
  readonly applied: number;
  readonly confState: ConfState;
}

/**
 * The core's `Storage` over a group's log. It raises the commit index to the applied index, and returns placeholder
 * snapshots whose files are created only when they are sent.
 */
export class LogStorage implements Storage {
  readonly #log: GroupLog;
  readonly #state: () => AppliedState;

  constructor(log: GroupLog, state: () => AppliedState) {
    this.#log = log;
    this.#state = state;
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    const { hardState, truncatedIndex, truncatedTerm } = this.#log;
    const { applied, confState } = this.#state();
    // The term must be at least that of the log's start position, or this peer could append entries with a lower term.
    const term = Math.max(hardState.term, truncatedTerm);
    const vote = term === hardState.term ? hardState.vote : 0;
    // The stored commit index may lag, because a change to it alone is not written. Whatever was applied or truncated
    // is committed.
    const commit = Math.max(hardState.commit, applied, truncatedIndex);
    return { hardState: { term, vote, commit }, confState };
  }

  entries(lo: number, hi: number, maxBytes: number): readonly Entry[] {
    return this.#log.entries(lo, hi, maxBytes);
  }

  hasConfChange(lo: number, hi: number): boolean {
    return containsConfChange(this.#log, lo, hi);
  }

  term(index: number): number {
    return this.#log.term(index);
  }

  firstIndex(): number {
    return this.#log.truncatedIndex + 1;
  }

  lastIndex(): number {
    return this.#log.lastIndex;
  }

  /** Returns a placeholder: the files are made, and the real metadata filled in, when the snapshot is sent. */
  snapshot(): Snapshot {
    const { snapshotIndex: index, confState } = this.#state();
    if (index === 0 || index < this.#log.truncatedIndex) throw new SnapshotTemporarilyUnavailableError();
    return { metadata: { index, term: this.#log.term(index), confState }, data: EMPTY_BYTES };
  }
}
