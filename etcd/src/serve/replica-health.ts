/** Whether a replica may answer from what it has. An etcd member is never behind its own answers, but a store also hands calls to other replicas. */
import type { Clock } from "@rhea/common";
import type { Group } from "../host.js";
import { ERRORS } from "../status.js";
import type { Work } from "../work.js";

/** About three elections. */
export const LEADERLESS_MS = 3_000;
/** Without a leader anywhere for so long, what a stranded replica has may be all that is left. */
const STRANDED_MS = 10_000;
/** A replica may name a leader and get no entries: a learner, one with a full disk, one that is not heard. With watchers, it asks after so long without any. */
const SILENT_MS = 2_000;
/** After a long cut the other stores answer before raft has found them again. */
const REJOIN_MS = 5_000;

interface Means {
  readonly group: Group;
  readonly clock: Clock;
  /** Asks the other stores. Never rejects. */
  readonly isLedElsewhere: () => Promise<boolean>;
  /** Told once. */
  readonly onCaughtUp: () => void;
}

export class ReplicaHealth {
  /** Until then it may lack writes that this store has answered, be no member any more, or hold a keyspace that was deleted. */
  hasCaughtUp = false;
  /** Another store leads, and this replica cannot catch up with it. It may have been removed without hearing of it. */
  isStranded = false;
  readonly #means: Means;
  /** Since the last look at the leader, a call through this store was answered by another. */
  #isBehindOwnAnswers = false;
  #catchingUp: Promise<void> | undefined;
  #isProbing = false;
  #hasProbeFailed = false;
  /** As of the last tick. */
  #appliedIndex = 0;
  #silentSinceMs = 0;
  #ledAtMs: number;
  #ledElsewhereAtMs = -Infinity;
  #doubtedAtMs = -Infinity;
  #strandedAtMs = 0;

  constructor(means: Means) {
    this.#means = means;
    this.#ledAtMs = means.clock.monotonicMs();
  }

  /** For longer than an election takes. */
  get isLeaderless(): boolean {
    const { group, clock } = this.#means;
    return group.leaderStoreId === 0 && clock.monotonicMs() - this.#ledAtMs >= LEADERLESS_MS;
  }

  /** When its watchers are to go elsewhere. The log may yet bring them events that the others have compacted, so it waits as long again as it was alone. */
  get givesUpAtMs(): number {
    return this.isStranded ? this.#strandedAtMs + Math.min(REJOIN_MS, this.#strandedAtMs - this.#ledAtMs) : Infinity;
  }

  noteAnswerElsewhere(): void {
    this.#isBehindOwnAnswers = true;
  }

  /** Ends when all that was acknowledged before is applied here. Throws `misdirected`. */
  *catchUp(): Work<void> {
    if (this.isStranded) throw ERRORS.misdirected;
    try {
      yield this.#means.group.readIndex();
      this.#onCaughtUp();
    } catch {
      void this.doubt();
      throw ERRORS.misdirected;
    }
  }

  /** Undefined, or resolved, when it has what this store has answered, is stranded, or has found no leader anywhere. */
  ownAnswers(): Promise<void> | undefined {
    if (this.#isBehindOwnAnswers && !this.isStranded) {
      this.#isBehindOwnAnswers = false;
      const round: Promise<void> = (this.#catchingUp = this.#means.group
        .readIndex()
        .catch(() => this.doubt())
        .then(() => {
          if (this.#catchingUp === round) this.#catchingUp = undefined;
        }));
    }
    return this.#catchingUp;
  }

  /** For a replica that has failed to reach a leader. True: there is one, so it is stranded. */
  async doubt(): Promise<boolean> {
    const isLed = await this.#means.isLedElsewhere();
    const nowMs = this.#means.clock.monotonicMs();
    if (isLed && !this.isStranded) this.#strandedAtMs = nowMs;
    if (isLed) [this.isStranded, this.#ledElsewhereAtMs] = [true, nowMs];
    else if (nowMs - this.#ledElsewhereAtMs >= STRANDED_MS) this.isStranded = false;
    return isLed;
  }

  /** Catches up without a call: when one comes, there may be no leader to ask. */
  async probe(): Promise<void> {
    const { group } = this.#means;
    if (this.#isProbing || group.leaderStoreId === 0) return;
    this.#isProbing = true;
    const isAnswered = await group.readIndex().then(
      () => true,
      () => false,
    );
    if (isAnswered) this.#onCaughtUp();
    else this.#hasProbeFailed = true;
    this.#isProbing = false;
  }

  /** As {@link ReplicaHealth.doubt}, unless that was done lately. */
  doubtSeldom(): void {
    const nowMs = this.#means.clock.monotonicMs();
    if (nowMs - this.#doubtedAtMs < LEADERLESS_MS) return;
    this.#doubtedAtMs = nowMs;
    void this.doubt();
  }

  /** True: it has been without a leader for too long. */
  tick(nowMs: number, isWatched: boolean): boolean {
    const { appliedIndex, isLeader, leaderStoreId } = this.#means.group;
    if (!isWatched || isLeader || appliedIndex !== this.#appliedIndex) this.#onSignOfLife(nowMs);
    this.#appliedIndex = appliedIndex;
    if (!this.hasCaughtUp || this.isStranded || nowMs - this.#silentSinceMs >= SILENT_MS) void this.probe();
    if (leaderStoreId !== 0 && !this.#hasProbeFailed) this.#ledAtMs = nowMs;
    // Early, so that the answer is there before watchers are told that there is no leader.
    if (this.isStranded || (isWatched && nowMs - this.#ledAtMs >= LEADERLESS_MS / 2)) this.doubtSeldom();
    return nowMs - this.#ledAtMs >= LEADERLESS_MS;
  }

  /** After a tick. True: it needs none for so long. That counts as time with a leader: the lack of one is noticed late rather than early. */
  rest(nowMs: number, restMs: number): boolean {
    if (!this.hasCaughtUp || this.isStranded || this.#ledAtMs !== nowMs) return false;
    this.#ledAtMs += restMs;
    return true;
  }

  #onSignOfLife(nowMs: number): void {
    this.#silentSinceMs = nowMs;
    this.#hasProbeFailed = false;
  }

  #onCaughtUp(): void {
    this.#onSignOfLife(this.#means.clock.monotonicMs());
    if (!this.hasCaughtUp) this.#means.onCaughtUp();
    this.hasCaughtUp = true;
    this.isStranded = false;
  }
}
