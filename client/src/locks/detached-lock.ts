/**
 * Renews and releases a lock by its handle, without a `Lock` object. The handle encodes the acquirer id and claim
 * number by which the stores know the grant.
 */
import { RheaError, quoteKey } from "@rhea/common";
import { CommandKind } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { encodeKey, type Key } from "../keys.js";
import type { CallOptions } from "../options.js";
import { decodeToken, encodeToken } from "../token.js";
import { TRUSTED_RATIO } from "./held-lease.js";
import { resolveLease } from "./lock-options.js";
import { LockRequests, type LockResponse } from "./lock-requests.js";

/** The result of `Lock.detach`. */
export interface DetachedLock {
  /** Whoever has it, and may write the lock's key, can renew and release this grant. */
  readonly handle: string;
  readonly fencingToken: number;
  /** How much longer the holder may rely on the lease. */
  readonly remainingMs: number;
}

/** The calls on a lock by its handle. */
export interface DetachedLockCalls {
  /**
   * Extends the lease to at least `leaseMs` from now, and returns how many ms the holder may rely on it. Rejects with
   * LOCK_LOST if the grant has ended.
   */
  renewLock(target: Key, handle: string, options: CallOptions & { readonly leaseMs: number }): Promise<number>;
  /** Returns false if the grant had already ended. It never affects a later holder. */
  releaseLock(target: Key, handle: string, options?: CallOptions): Promise<boolean>;
}

const CLAIM_BYTES = 6;

export function encodeHandle(acquirer: Buffer, claim: number): string {
  const body = Buffer.concat([Buffer.alloc(CLAIM_BYTES), acquirer]);
  body.writeUIntLE(claim, 0, CLAIM_BYTES);
  return encodeToken("h", body);
}

function decodeHandle(handle: string): { readonly acquirer: Buffer; readonly claim: number } {
  const grant = decodeToken("h", handle, (body) => ({
    claim: body.readUIntLE(0, CLAIM_BYTES),
    acquirer: body.subarray(CLAIM_BYTES),
  }));
  if (grant !== undefined) return grant;
  throw new RheaError("INVALID_ARGUMENT", "handle: this is not a lock's handle, or only a part of one");
}

/** How long from now a holder may rely on the lease that a command, sent at monotonic `sentMs`, began or renewed. */
export async function trustedMs(
  { clock }: CallContext,
  requests: LockRequests,
  { isRepeat, revision }: LockResponse,
  { sentMs, leaseMs }: { readonly sentMs: number; readonly leaseMs: number },
): Promise<number> {
  // Counted from before the request, and shortened for clock drift, so that it ends before the stores' lease.
  const left = (sinceMs: number, ms: number): number =>
    Math.max(0, Math.floor(sinceMs + ms * TRUSTED_RATIO - clock.monotonicMs()));
  if (!isRepeat) return left(sentMs, leaseMs);
  const readMs = clock.monotonicMs();
  const owner = await requests.owner(undefined).catch((error: unknown) => {
    const { code, message } = RheaError.from(error);
    throw new RheaError(code, message, { cause: error, details: { maybeApplied: true } });
  });
  // Every later grant has a token above the command's revision.
  return owner !== undefined && owner.fencingToken <= revision ? left(readMs, owner.remainingMs) : 0;
}

export function createDetachedLockCalls(ctx: CallContext): DetachedLockCalls {
  return {
    async renewLock(target, handle, options) {
      const [key, { leaseMs }] = [encodeKey(target), resolveLease(options)];
      const [requests, sentMs] = [new LockRequests(ctx, key), ctx.clock.monotonicMs()];
      const lock = { ...decodeHandle(handle), leaseMs };
      const response = await requests.command("renewLock", CommandKind.CMD_KEEP_LEASE, lock, options);
      if (response.isApplied) return trustedMs(ctx, requests, response, { sentMs, leaseMs });
      throw new RheaError("LOCK_LOST", `lock ${quoteKey(key)} has expired or was released: acquire it again`);
    },
    async releaseLock(target, handle, options) {
      const requests = new LockRequests(ctx, encodeKey(target));
      return (await requests.command("releaseLock", CommandKind.CMD_UNLOCK, decodeHandle(handle), options)).isApplied;
    },
  };
}
