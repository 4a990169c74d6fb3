/** Renews the TTL of a key, once or for as long as the caller lives. */
import { RheaError, quoteKey, toLatin1, type ErrorCode } from "@rhea/common";
import { CommandKind, LIMITS, LOCK_LIMITS } from "@rhea/proto";
import { mismatch } from "../arguments/checks.js";
import { commandResult, encodeCommand, send, type CallContext } from "../calls/call-context.js";
import { revisionIn } from "../calls/transaction-command.js";
import { encodeKey, type Key } from "../keys.js";
import { numberOption } from "../option-range.js";
import type { CallOptions } from "../options.js";
import type { Operation } from "../sending/operation.js";
import { isVersion, parseVersion, type ParsedVersion, type Version } from "../version.js";
import { HeldLease } from "./held-lease.js";
import type { LockContext } from "./lock.js";

/** How to renew a key. */
export interface RenewOptions extends CallOptions {
  /** The key lives for at least this many ms from now. A renewal never shortens a TTL. */
  readonly ttlMs: number;
  /** The version that the key must have; default: any. Undefined is refused as a likely mistake. */
  readonly version?: Version;
}

/**
 * `ttlMs` is 100 to 86,400,000. `timeoutMs` applies to the first renewal. `signal` cancels the call, and later closes
 * the keep-alive.
 */
export interface KeepAliveOptions extends RenewOptions {
  /** Called once with KEY_LOST if the key is lost, or the client is closed, before `close`. */
  readonly onLost?: ((error: RheaError) => void) | undefined;
}

/**
 * Renews a key every third of its TTL. The key is lost for good when a renewal finds it gone or with another version
 * than the required one, or when 95% of the TTL pass without a renewal, which is before it can expire.
 */
export interface KeepAlive {
  /** False once it is lost or closed. No request is sent. */
  readonly isAlive: boolean;
  /** Aborted with KEY_LOST, or with CANCELLED by `close`. */
  readonly signal: AbortSignal;
  /** Stops renewing. The key stays until it expires or is deleted. Idempotent. */
  close(): void;
}

/** The client's calls that extend a TTL. They need the grant to write the key. */
export interface RenewCalls {
  /**
   * Extends a key's TTL, without a watch event or a new version. Rejects with NOT_FOUND if the key is absent,
   * CONDITION_FAILED if it does not have `version`, and INVALID_ARGUMENT if it has no TTL.
   */
  renew(key: Key, options: RenewOptions): Promise<void>;
  /** Renews a key now, rejecting as `renew` does, and then until the result is closed. */
  keepAlive(key: Key, options: KeepAliveOptions): Promise<KeepAlive>;
}

interface Renewal {
  readonly key: Buffer;
  readonly ttlMs: number;
  readonly version: ParsedVersion | undefined;
}

const REFUSALS: ReadonlySet<ErrorCode> = new Set(["NOT_FOUND", "CONDITION_FAILED", "INVALID_ARGUMENT"]);

/** Throws INVALID_ARGUMENT. Callers without types may give no options. */
function renewalOf(key: Key, options: RenewOptions | undefined, minMs: number, maxMs: number): Renewal {
  const renewal = { key: encodeKey(key), ttlMs: Math.ceil(numberOption(options?.ttlMs, "ttlMs", minMs, maxMs)) };
  if (options === undefined || !("version" in options)) return { ...renewal, version: undefined };
  if (!isVersion(options.version)) throw mismatch("option version", options.version, "a version of the key");
  return { ...renewal, version: parseVersion(options.version, "option version") };
}

async function renew(ctx: CallContext, { key, ttlMs, version }: Renewal, options: CallOptions): Promise<void> {
  const encode = (operation: Operation): void => {
    const ifRevision = version && revisionIn(ctx, version);
    encodeCommand(ctx, operation, { kind: CommandKind.CMD_RENEW, key, ttlMs, ifRevision });
  };
  const request = {
    name: "renew",
    routeKey: toLatin1(key),
    priority: "urgent",
    encode,
    decode: commandResult,
  } as const;
  if (!(await send(ctx, request, options)).applied)
    throw new RheaError("NOT_FOUND", `renew: key ${quoteKey(key)} does not exist: write it again`);
}

async function keepAlive(shared: LockContext, key: Key, options: KeepAliveOptions): Promise<KeepAlive> {
  const { ctx, holds } = shared;
  const renewal = renewalOf(key, options, LOCK_LIMITS.minLeaseMs, LOCK_LIMITS.maxLeaseMs);
  const [{ signal, onLost }, requestedMs] = [options, ctx.clock.monotonicMs()];
  await renew(ctx, renewal, options);
  if (shared.isClosed) throw new RheaError("SHUTTING_DOWN", "the client was closed");
  const close = (): void => lease.release();
  const lease: HeldLease = new HeldLease(
    {
      clock: ctx.clock,
      scheduler: ctx.scheduler,
      name: () => `key ${quoteKey(renewal.key)}`,
      lostCode: "KEY_LOST",
      leaseMs: renewal.ttlMs,
      intervalMs: renewal.ttlMs / 3,
      async renew(timeoutMs) {
        try {
          await renew(ctx, renewal, { timeoutMs });
          return true;
        } catch (error) {
          if (REFUSALS.has(RheaError.from(error).code)) return false;
          throw error;
        }
      },
      refusal: "it was deleted or overwritten",
      onEnd(lost) {
        holds.delete(lease);
        signal?.removeEventListener("abort", close);
        if (lost !== undefined) onLost?.(lost);
      },
    },
    requestedMs,
  );
  holds.add(lease);
  signal?.addEventListener("abort", close);
  if (signal?.aborted === true) close();
  return {
    get isAlive() {
      return lease.isHeld();
    },
    signal: lease.signal,
    close,
  };
}

export function createRenewCalls(shared: LockContext): RenewCalls {
  return {
    renew: async (key, options) => renew(shared.ctx, renewalOf(key, options, 1, LIMITS.ttlMs), options),
    keepAlive: (key, options) => keepAlive(shared, key, options),
  };
}
