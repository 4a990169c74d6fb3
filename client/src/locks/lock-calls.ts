/** Where a client's locks, elections and keep-alives are made. */
import { RheaError } from "@rhea/common";
import type { CallContext } from "../calls/call-context.js";
import type { ClientEnvironment } from "../environment.js";
import { encodeKey, type Key } from "../keys.js";
import type { RetryDependencies } from "../watch/retries.js";
import { createDetachedLockCalls, type DetachedLockCalls } from "./detached-lock.js";
import { createElection, type Election } from "./election.js";
import { createLockInspectionCalls, type LockInspectionCalls } from "./inspection.js";
import { createRenewCalls, type RenewCalls } from "./keep-alive.js";
import { resolveLease, type LockOptions } from "./lock-options.js";
import { Lock, type LockContext } from "./lock.js";

const ELECTION_LEASE_MS = 10_000;

/** `lock` and `elect` send nothing, and throw INVALID_ARGUMENT or KEY_TOO_LARGE at once. */
export interface LockCalls extends DetachedLockCalls, LockInspectionCalls {
  /**
   * Makes an acquirer of the lock `target`. Locks have a namespace of their own, and need the grant to write that key.
   */
  lock(target: Key, options: LockOptions): Lock;
  /**
   * The election that is held through the lock `name`. `leaseMs` (default 10,000): how long a leader that died is
   * waited for.
   */
  elect(name: Key, options?: { readonly leaseMs?: number | undefined }): Election;
}

/** `close` ends all holds as lost. It releases none: the work under them may still be running. */
export function createLockCalls(
  ctx: CallContext,
  { rng, warn }: ClientEnvironment,
  retrying: RetryDependencies,
): { calls: LockCalls & RenewCalls; close(): void } {
  const shared: LockContext = { ctx, rng, holds: new Set(), contended: new Set(), warn, isClosed: false };
  const inspection = createLockInspectionCalls(ctx, retrying);
  return {
    calls: {
      ...createDetachedLockCalls(ctx),
      ...inspection,
      ...createRenewCalls(shared),
      lock: (target, options) => new Lock(shared, encodeKey(target), resolveLease(options)),
      elect(name, { leaseMs = ELECTION_LEASE_MS, ...others } = {}) {
        const [key, lease] = [encodeKey(name), resolveLease({ ...others, leaseMs, watchdog: true })];
        return createElection(
          () => new Lock(shared, key, lease),
          (options) => inspection.watchLock(key, options),
        );
      },
    },
    close() {
      shared.isClosed = true;
      for (const mutex of shared.contended)
        mutex.rejectWaiters(new RheaError("SHUTTING_DOWN", "the client was closed"));
      for (const hold of shared.holds) hold.lose("the client was closed");
    },
  };
}
