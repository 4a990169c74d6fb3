/** Leader election, built on an automatically renewed lock whose context identifies the leader. */
import { ACQUIRE, WATCH_LOCK } from "../arguments/data-options.js";
import { checkOptions } from "../arguments/signature.js";
import type { Value } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { WatchLockOptions } from "./inspection.js";
import type { AcquireOptions } from "./lock-options.js";
import type { LockOwner } from "./lock-requests.js";
import { InvalidLockAcquirerError, type Lock } from "./lock.js";

/** One term as leader. */
export interface Leadership {
  /** The name of the election. */
  readonly key: Buffer;
  /** Higher than that of every earlier leader. */
  readonly fencingToken: number;
  /** Aborted when the term ends: with LOCK_LOST, or with CANCELLED by `resign`. */
  readonly signal: AbortSignal;
  /** Whether the term lasts at this moment, by this process's clock. */
  readonly isLeader: boolean;
  /** Ends the term, so that the next candidate need not wait for the lease. Does nothing if it is over. */
  resign(options?: CallOptions): Promise<void>;
}

export interface Election {
  /**
   * Waits until this candidate leads; by default without a limit. `candidate` (up to 1,024 bytes) is what `leader`
   * shows as `context`. Each call is a candidate of its own. Rejects with LOCK_HELD after `timeoutMs`, and with
   * CANCELLED.
   */
  campaign(candidate: Value, options?: Omit<AcquireOptions, "context">): Promise<Leadership>;
  /** Who leads; undefined: nobody. */
  leader(options?: CallOptions): Promise<LockOwner | undefined>;
  /** Yields the leader now and after each change, as `watchLock` does; undefined: nobody. */
  observe(options?: WatchLockOptions): AsyncGenerator<LockOwner | undefined, void, undefined>;
}

/** `newLock` makes another acquirer of the election's lock. */
export function createElection(newLock: () => Lock, watch: Election["observe"]): Election {
  const observer = newLock();
  return {
    leader: (options) => observer.readOwner(options),
    observe: (options) => watch(checkOptions(WATCH_LOCK, options, "observe")),
    async campaign(candidate, options) {
      const lock = newLock();
      await lock.lock({ ...checkOptions(ACQUIRE, options, "campaign"), context: candidate });
      return {
        key: lock.key,
        fencingToken: lock.fencingToken,
        get signal() {
          return lock.signal;
        },
        get isLeader() {
          return lock.isHeld;
        },
        async resign(call) {
          await lock.unlock(call).catch((error: unknown) => {
            if (!(error instanceof InvalidLockAcquirerError)) throw error;
          });
        },
      };
    },
  };
}
