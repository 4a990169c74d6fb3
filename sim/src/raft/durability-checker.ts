/**
 * Wraps the real raft log, checks what the host writes, and tracks across crashes which records were reported durable.
 * Recovery must find all of those, followed by a prefix of the writes in flight.
 */
import { InvariantError } from "@rhea/common";
import type { LogRecord, RaftLog } from "@rhea/raft";
import type { ConsensusChecker } from "../world/consensus-checker.js";
import { applyRecord, copyTable, differenceOf, lastIndexOf, readTable, type LogModel } from "./log-model.js";

/** What the checks look at in a running peer. */
export interface WatchedNode {
  readonly peerId: number;
  readonly isLeader: boolean;
  readonly applied: number;
}

type EntriesRecord = Extract<LogRecord, { kind: "entries" }>;
type Entry = EntriesRecord["entries"][number];

interface Durable {
  /** Highest index that was durable in the present term. */
  highest: number;
  term: number;
  readonly votes: Map<number, number>;
}

/** Tracks what one store's log has reported durable, across restarts. */
export class DurabilityChecker {
  readonly #storeId: number;
  readonly #checker: ConsensusChecker;
  readonly #onViolation: (error: Error) => void;
  #durable: LogModel = new Map();
  /** Appends that are not yet in `#durable`, oldest first. The log must complete them in this order. */
  #pending: (readonly LogRecord[])[] = [];
  /** Counts calls of `open`, so that a completion from before a restart is ignored. */
  #incarnation = 0;
  readonly #durableByPeer = new Map<string, Durable>();
  /** Indexes of membership changes in each group's log. */
  readonly #changes = new Map<number, number[]>();

  constructor(storeId: number, checker: ConsensusChecker, onViolation: (error: Error) => void) {
    this.#storeId = storeId;
    this.#checker = checker;
    this.#onViolation = onViolation;
  }

  /**
   * Compares a log that was just opened with the model. On a disk that was damaged on purpose it may have corrupt
   * groups.
   * @throws InvariantError where something durable is missing and the log does not say so.
   */
  open(log: RaftLog, isDamaged: boolean): void {
    this.#incarnation++;
    this.#changes.clear();
    const candidate = copyTable(this.#durable);
    const first = differenceOf(candidate, log, isDamaged);
    let difference = first;
    for (const records of this.#pending) {
      if (difference === undefined) break;
      for (const record of records) applyRecord(candidate, record);
      difference = differenceOf(candidate, log, isDamaged);
    }
    if (difference !== undefined) {
      throw new InvariantError(
        `durability: store ${this.#storeId}: its log is not what was promised durable (${first ?? ""}), nor that and a part of ${this.#pending.length} unfinished writes (${difference})`,
      );
    }
    this.#durable = isDamaged ? readTable(log) : candidate;
    this.#pending = [];
    for (const groupId of this.#durable.keys()) this.#recordDurable(groupId);
  }

  /**
   * Wraps a log, after `open` has checked it. `nodeOf` returns a group's running peer. `onInstall` is called when the
   * record of a snapshot install has become durable.
   */
  watch(log: RaftLog, nodeOf: (groupId: number) => WatchedNode | undefined, onInstall: () => void): RaftLog {
    const own = this.#incarnation;
    return {
      get wasClosedCleanly() {
        return log.wasClosedCleanly;
      },
      get newestIncarnation() {
        return log.newestIncarnation;
      },
      groups: () => log.groups(),
      group: (groupId) => log.group(groupId),
      stats: () => log.stats(),
      close: () => log.close(),
      append: (records) => {
        const ends = new Map<number, Pick<Entry, "index" | "term"> | undefined>();
        for (const record of records) {
          if (record.kind === "entries") {
            const { groupId, entries } = record;
            this.#checkEntries(log, record, ends.get(groupId), nodeOf(groupId));
            ends.set(groupId, entries.at(-1));
          } else if (record.kind === "created" || record.kind === "install") {
            this.#changes.delete(record.groupId);
            ends.set(record.groupId, record);
          }
        }
        const appended = log.append(records);
        this.#pending.push(records);
        appended
          .then(
            () => {
              if (own !== this.#incarnation) return;
              for (const record of this.#pending.shift() ?? []) {
                applyRecord(this.#durable, record);
                this.#recordDurable(record.groupId);
                if (record.kind === "install") onInstall();
              }
            },
            () => undefined,
          )
          .catch(this.#onViolation);
        return appended;
      },
    };
  }

  /** Checks an append response about to leave: what it acknowledges must be durable. */
  checkAck(groupId: number, peerId: number, term: number, index: number): void {
    const durable = this.#durableOf(groupId, peerId);
    const { highest } = durable;
    // A later term that is durable makes what was said in an earlier one harmless: nothing of it can count any more.
    if (index <= highest || durable.term > term) return;
    throw new InvariantError(
      `durable before acknowledged: group ${groupId} peer ${peerId} acknowledges ${index}, ${highest} is durable`,
    );
  }

  /** Checks a vote about to leave. */
  checkVote(groupId: number, peerId: number, term: number, candidate: number): void {
    const durable = this.#durableOf(groupId, peerId);
    const vote = durable.votes.get(term) ?? 0;
    if (vote === candidate || durable.term > term) return;
    throw new InvariantError(
      `durable before acknowledged: group ${groupId} peer ${peerId} votes for ${candidate} in term ${term}, durable is a vote for ${vote}`,
    );
  }

  #durableOf(groupId: number, peerId: number): Durable {
    const key = `${groupId}/${peerId}`;
    return this.#durableByPeer.getOrInsertComputed(key, () => ({ highest: 0, term: 0, votes: new Map() }));
  }

  #recordDurable(groupId: number): void {
    const model = this.#durable.get(groupId);
    if (model === undefined || model.state !== "live") return;
    const durable = this.#durableOf(groupId, model.peerId);
    const last = lastIndexOf(model);
    if (durable.term !== model.term) Object.assign(durable, { term: model.term, highest: last });
    else durable.highest = Math.max(durable.highest, last);
    if (model.vote !== 0) durable.votes.set(model.term, model.vote);
    this.#checker.onDurable(groupId, model.peerId, model.term, model.vote);
  }

  /** `before`: the entry or snapshot that an earlier record of the same append puts before these. */
  #checkEntries(log: RaftLog, record: EntriesRecord, before?: Pick<Entry, "index" | "term">, node?: WatchedNode): void {
    const { groupId, entries } = record;
    const group = log.group(groupId);
    const first = entries[0];
    if (group === undefined || first === undefined) return;
    const what = `group ${groupId} peer ${node?.peerId ?? 0}`;
    if (
      node?.isLeader === true &&
      first.index <= group.lastIndex &&
      this.#checker.leads(groupId, node.peerId, first.term)
    ) {
      throw new InvariantError(`leader append-only: ${what} replaces entries from ${first.index} on while it leads`);
    }
    const follows = before?.index === first.index - 1;
    this.#checker.onAppend(groupId, follows ? before.term : group.term(first.index - 1), entries);
    const known = (this.#changes.get(groupId) ?? []).filter((index) => index < first.index);
    for (const { index, type } of entries) {
      if (type === "normal") continue;
      const open = node?.isLeader === true ? known.filter((other) => other > node.applied) : [];
      if (open.length > 0)
        throw new InvariantError(`two changes at once: ${what} appends ${index} with ${open[0]} open`);
      known.push(index);
    }
    this.#changes.set(groupId, known);
  }
}
