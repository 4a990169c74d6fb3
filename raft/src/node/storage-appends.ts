/**
 * Converts one group's `storageAppend` messages (etcd's MsgStorageAppend) into log records, and counts its inflight
 * appends. Used by `ReadyHandler`.
 */
import type { GroupLog, LogRecord } from "../log/api.js";
import type { Entry, HardState, Message, PeerId } from "../core/types.js";
import type { InstalledSnapshot } from "./apply.js";
import type { AwaitedAppend, ReadyBatch } from "./group-host.js";
import type { StagedSlot } from "./snapshots/staged-slot.js";

export class StorageAppends {
  readonly #groupId: number;
  readonly #staged: StagedSlot;
  #inflight = 0;
  #term: number;
  #vote: PeerId;
  /** The newest hard state that was not written, because only its commit index had changed. */
  #skipped: HardState | undefined;

  constructor({ groupId, hardState }: GroupLog, staged: StagedSlot) {
    this.#groupId = groupId;
    this.#staged = staged;
    this.#term = hardState.term;
    this.#vote = hardState.vote;
  }

  /** Whether the group has no append in flight. */
  get isIdle(): boolean {
    return this.#inflight === 0;
  }

  /**
   * Adds a message's records to the batch, and returns the responses that wait for them. A change of only the commit
   * index is not written, since it can be relearned. It is written with a membership change, though: after a restart
   * the peer must know that the previous change is committed, or an outdated quorum could elect it.
   */
  take<Group>(group: Group, message: Message, { records }: ReadyBatch<Group>): AwaitedAppend<Group> {
    const { entries, snapshot, term, vote, commit, responses = [] } = message;
    const groupId = this.#groupId;
    const hasNewVote = term !== 0 && (term !== this.#term || vote !== this.#vote);
    if (entries.length === 0 && snapshot === undefined && !hasNewVote) {
      if (term !== 0) this.#skipped = { term, vote, commit };
      return { group, responses, hasRecords: false, installed: undefined, hardState: undefined };
    }
    const installed: InstalledSnapshot | undefined =
      snapshot === undefined ? undefined : this.#staged.take(snapshot.metadata.index);
    if (installed !== undefined) {
      const { index, term: snapshotTerm, confState } = installed.saved;
      records.push({ kind: "install", groupId, file: installed.staging, index, term: snapshotTerm, confState });
    }
    const hasChange = entries.some(isChange);
    const unchanged = hasChange ? this.#skipped : undefined;
    const hardState: HardState | undefined = term === 0 ? unchanged : { term, vote, commit };
    let writtenCommit: number | undefined;
    let rest = entries;
    if (hasChange && hardState !== undefined)
      ({ writtenCommit, rest } = putChanges(records, groupId, entries, hardState));
    if (rest.length > 0) records.push({ kind: "entries", groupId, entries: rest });
    if (hardState !== undefined) {
      if (hardState.commit !== writtenCommit) records.push({ kind: "hardState", groupId, hardState });
      this.#term = hardState.term;
      this.#vote = hardState.vote;
      this.#skipped = undefined;
    }
    this.#inflight++;
    return { group, responses, hasRecords: true, installed, hardState };
  }

  /** Called when the records of one message are durable. */
  onDurable(): void {
    this.#inflight--;
  }
}

function isChange({ type }: Entry): boolean {
  return type !== "normal";
}

/**
 * Writes the commit index before each membership change, because a power failure may keep any prefix of the records.
 * The index never exceeds the preceding entries, since the log beyond them may still be another leader's. Returns the
 * last commit index written and the remaining entries.
 */
function putChanges(
  records: LogRecord[],
  groupId: number,
  entries: readonly Entry[],
  hardState: HardState,
): { readonly writtenCommit: number | undefined; readonly rest: readonly Entry[] } {
  let writtenCommit: number | undefined;
  let start = 0;
  for (const [at, entry] of entries.entries()) {
    const commit = Math.min(hardState.commit, entry.index - 1);
    if (!isChange(entry) || commit === writtenCommit) continue;
    if (at > start) records.push({ kind: "entries", groupId, entries: entries.slice(start, at) });
    records.push({ kind: "hardState", groupId, hardState: { ...hardState, commit } });
    writtenCommit = commit;
    start = at;
  }
  return { writtenCommit, rest: entries.slice(start) };
}
