/**
 * Tracks whether a replica may serve serializable reads and watches from its local state. An etcd member always has the
 * writes that it acknowledged, but a store also forwards calls, so its own replica can lag behind them or be
 * partitioned from the leader.
 */
import type { Clock } from "@rhea/common";
import type { Group } from "../host.js";
import { ERRORS } from "../status.js";
import type { Work } from "../work.js";

/** About three elections. */
export const LEADERLESS_MS = 3_000;
/** After this long with no leader anywhere, an isolated replica serves again, since it may be the only copy left. */
const ISOLATED_MS = 10_000;
/**
 * A replica can know a leader and still receive no entries, for example with a full disk. If it has watchers, it probes
 * after this long without any.
 */
const SILENT_MS = 2_000;
/** After a long partition, the other stores answer RPCs up to this long before raft reconnects. */
const REJOIN_MS = 5_000;

interface Dependencies {
  readonly group: Group;
  readonly clock: Clock;
  /** Asks the other stores. Never rejects. */
  readonly hasRemoteLeader: () => Promise<boolean>;
  /** Called once, after the first successful ReadIndex. */
  readonly onCaughtUp: () => void;
}

export class ReplicaHealth {
  /**
   * Until it has caught up, the replica may lack writes that this store has acknowledged, may no longer be a member, or
   * may hold a deleted keyspace.
   */
  hasCaughtUp = false;
  /** Another store leads, and this replica cannot catch up with it. It may have been removed without being notified. */
  isIsolated = false;
  readonly #deps: Dependencies;
  /** Since the last ReadIndex, another replica has served a call that arrived at this store. */
  #mayLackAcknowledged = false;
  #catchingUp: Promise<void> | undefined;
  #isProbing = false;
  #hasProbeFailed = false;
  /** As of the last tick. */
  #appliedIndex = 0;
  #silentSinceMs = 0;
  #leaderSeenAtMs: number;
  #remoteLeaderSeenAtMs = -Infinity;
  #checkedAtMs = -Infinity;
  #isolatedAtMs = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#leaderSeenAtMs = deps.clock.monotonicMs();
  }

  /** Whether it has had no leader for longer than an election takes. */
  get isLeaderless(): boolean {
    const { group, clock } = this.#deps;
    return group.leaderStoreId === 0 && clock.monotonicMs() - this.#leaderSeenAtMs >= LEADERLESS_MS;
  }

  /**
   * When its watchers fail over. Raft may still deliver events that the others have compacted, so it waits as long as
   * it was leaderless, up to REJOIN_MS.
   */
  get failoverAtMs(): number {
    return this.isIsolated
      ? this.#isolatedAtMs + Math.min(REJOIN_MS, this.#isolatedAtMs - this.#leaderSeenAtMs)
      : Infinity;
  }

  onServedElsewhere(): void {
    this.#mayLackAcknowledged = true;
  }

  /** Waits for ReadIndex. Throws `misdirected`, which makes the router try another replica. */
  *catchUp(): Work<void> {
    if (this.isIsolated) throw ERRORS.misdirected;
    try {
      yield this.#deps.group.readIndex();
      this.#onCaughtUp();
    } catch {
      void this.checkIsolation();
      throw ERRORS.misdirected;
    }
  }

  /**
   * Waits until the writes acknowledged through this store are applied, or ReadIndex has failed. Undefined if no wait
   * is needed.
   */
  waitForAcknowledged(): Promise<void> | undefined {
    if (this.#mayLackAcknowledged && !this.isIsolated) {
      this.#mayLackAcknowledged = false;
      const round: Promise<void> = (this.#catchingUp = this.#deps.group
        .readIndex()
        .catch(() => this.checkIsolation())
        .then(() => {
          if (this.#catchingUp === round) this.#catchingUp = undefined;
        }));
    }
    return this.#catchingUp;
  }

  /**
   * Asks the other stores after a failure to reach the leader. Resolves to true if one leads, which means that this
   * replica is isolated.
   */
  async checkIsolation(): Promise<boolean> {
    const hasLeader = await this.#deps.hasRemoteLeader();
    const nowMs = this.#deps.clock.monotonicMs();
    if (hasLeader && !this.isIsolated) this.#isolatedAtMs = nowMs;
    if (hasLeader) [this.isIsolated, this.#remoteLeaderSeenAtMs] = [true, nowMs];
    else if (nowMs - this.#remoteLeaderSeenAtMs >= ISOLATED_MS) this.isIsolated = false;
    return hasLeader;
  }

  /** Runs ReadIndex in the background, because there may be no leader when a call needs it. */
  async probe(): Promise<void> {
    const { group } = this.#deps;
    if (this.#isProbing || group.leaderStoreId === 0) return;
    this.#isProbing = true;
    const hasResponse = await group.readIndex().then(
      () => true,
      () => false,
    );
    if (hasResponse) this.#onCaughtUp();
    else this.#hasProbeFailed = true;
    this.#isProbing = false;
  }

  /** Runs the isolation check at most once per LEADERLESS_MS. */
  checkIsolationIfDue(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#checkedAtMs < LEADERLESS_MS) return;
    this.#checkedAtMs = nowMs;
    void this.checkIsolation();
  }

  /** Returns true if the replica has been without a leader for too long. */
  tick(nowMs: number, isWatched: boolean): boolean {
    const { appliedIndex, isLeader, leaderStoreId } = this.#deps.group;
    if (!isWatched || isLeader || appliedIndex !== this.#appliedIndex) this.#onProgress(nowMs);
    this.#appliedIndex = appliedIndex;
    if (!this.hasCaughtUp || this.isIsolated || nowMs - this.#silentSinceMs >= SILENT_MS) void this.probe();
    if (leaderStoreId !== 0 && !this.#hasProbeFailed) this.#leaderSeenAtMs = nowMs;
    // Early, so that the answer is there before watchers are told that there is no leader.
    if (this.isIsolated || (isWatched && nowMs - this.#leaderSeenAtMs >= LEADERLESS_MS / 2)) this.checkIsolationIfDue();
    return nowMs - this.#leaderSeenAtMs >= LEADERLESS_MS;
  }

  /**
   * Call after a tick. Returns true if ticks may be skipped for that long. Skipped time counts as time with a leader,
   * so a loss is noticed late rather than early.
   */
  tryIdle(nowMs: number, idleMs: number): boolean {
    if (!this.hasCaughtUp || this.isIsolated || this.#leaderSeenAtMs !== nowMs) return false;
    this.#leaderSeenAtMs += idleMs;
    return true;
  }

  #onProgress(nowMs: number): void {
    this.#silentSinceMs = nowMs;
    this.#hasProbeFailed = false;
  }

  #onCaughtUp(): void {
    this.#onProgress(this.#deps.clock.monotonicMs());
    if (!this.hasCaughtUp) this.#deps.onCaughtUp();
    this.hasCaughtUp = true;
    this.isIsolated = false;
  }
}
