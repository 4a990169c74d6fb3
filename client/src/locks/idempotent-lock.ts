/**
 * Acquires a lock under an idempotency key. The key's id is the acquirer, so every repeat derives the same handle. A
 * grant is never released here: a repeat may have been given it.
 */
import { RheaError } from "@rhea/common";
import { CommandKind, IDEMPOTENCY } from "@rhea/proto";
import type { IdempotencyKey, IdempotentLockOptions, IdempotentLockResult } from "@rhea/proto";
import type { CallContext, StepOptions } from "../calls/call-context.js";
import { encodeHandle, trustedMs } from "./detached-lock.js";
import { contextOf, resolveLease } from "./lock-options.js";
import { LockRequests } from "./lock-requests.js";

/** A waiter is not woken when a concurrent repeat gets the lock, so it asks again this often within a lease. */
const POLLS_PER_LEASE = 4;
const MIN_POLL_MS = 250;

export async function acquireOnce(
  ctx: CallContext,
  key: IdempotencyKey,
  target: Buffer,
  { waitMs, signal, ...options }: IdempotentLockOptions,
): Promise<IdempotentLockResult> {
  const { leaseMs } = resolveLease({ leaseMs: options.leaseMs });
  const lock = { acquirer: key.id, claim: 1, leaseMs, context: contextOf(options) };
  const [requests, sinceMs] = [new LockRequests(ctx, target), ctx.clock.monotonicMs()];
  const untilMs = sinceMs + waitMs;
  for (;;) {
    const sentMs = ctx.clock.monotonicMs();
    const isProvisional = sentMs < untilMs;
    const keyed: StepOptions = { [IDEMPOTENCY]: { ...key, isProvisional } };
    const response = await requests.command("lock", CommandKind.CMD_LOCK, lock, keyed);
    if (response.isApplied) {
      const remainingMs = await trustedMs(ctx, requests, response, { sentMs, leaseMs });
      return { handle: encodeHandle(lock.acquirer, lock.claim), fencingToken: response.revision, remainingMs };
    }
    if (!isProvisional || response.isRepeat) return { fencingToken: response.owner?.fencingToken ?? 0 };
    const pollUntilMs = Math.min(untilMs, ctx.clock.monotonicMs() + Math.max(MIN_POLL_MS, leaseMs / POLLS_PER_LEASE));
    await requests.waitUntilFree(sinceMs, pollUntilMs, signal).catch((error: unknown) => {
      // The next command has a whole timeout to outlast an election.
      if (!["DEADLINE_EXCEEDED", "LEADER_NOT_AVAILABLE"].includes(RheaError.from(error).code)) throw error;
    });
  }
}
