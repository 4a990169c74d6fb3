/** The requests about one lock, each with the sender's retries. They keep no state. */
import { toLatin1 } from "@rhea/common";
import { CommandKind, LOCK_LIMITS, ReadKind, type KvResult, type LockCommandInit } from "@rhea/proto";
import type { LockOwner as WireOwner } from "@rhea/proto";
import { commandResult, encodeCommand, readResult, send, type CallContext } from "../calls/call-context.js";
import type { CallOptions } from "../options.js";
import type { Operation, OperationInit } from "../sending/operation.js";

/** The holder of a lock, as others see it. It may have changed since it was read. */
export interface LockOwner {
  /** What it passed when it took the lock; empty if nothing. */
  readonly context: Buffer;
  readonly fencingToken: number;
  /** What was left of its lease. */
  readonly remainingMs: number;
}

/** The result of a lock command. */
export interface LockResponse {
  readonly isApplied: boolean;
  /** It is the recorded result of an idempotency key, and may be minutes old. */
  readonly isRepeat: boolean;
  /** The fencing token, if the lock was granted. */
  readonly revision: number;
  /** The current holder, if there is one and the command was refused. */
  readonly owner: LockOwner | undefined;
}

/** A long poll is abandoned when its response is this late. */
const OVERDUE_MS = 1_000;
const MAX_UINT32 = 0xffff_ffff;

export function decodeOwner({ context, fencingToken, remainingMs }: WireOwner): LockOwner {
  return { context: Buffer.from(context), fencingToken, remainingMs };
}

export const ownerFrom = (wire: WireOwner | null): LockOwner | undefined => (wire ? decodeOwner(wire) : undefined);

function decodeResponse(result: KvResult): LockResponse {
  const { applied, repeated, revision, lockOwner } = commandResult(result);
  return { isApplied: applied, isRepeat: repeated, revision, owner: ownerFrom(lockOwner) };
}

export class LockRequests {
  readonly #ctx: CallContext;
  readonly #key: Buffer;

  constructor(ctx: CallContext, key: Buffer) {
    this.#ctx = ctx;
    this.#key = key;
  }

  /** `name`: for messages. */
  command(
    name: string,
    kind: CommandKind,
    lock: LockCommandInit,
    options: CallOptions | undefined,
  ): Promise<LockResponse> {
    const encode = (operation: Operation): void => encodeCommand(this.#ctx, operation, { kind, key: this.#key, lock });
    // A renewal bypasses the client's queues, so that a backlog does not cost the lease.
    const priority = kind === CommandKind.CMD_KEEP_LEASE ? "urgent" : "normal";
    return this.#send({ name, encode, priority, decode: decodeResponse }, options);
  }

  owner(options: CallOptions | undefined): Promise<LockOwner | undefined> {
    const read = { kind: ReadKind.READ_LOCK, key: this.#key };
    return this.#send(
      { name: "readOwner", read, decode: (result) => ownerFrom(readResult(result).lockOwner) },
      options,
    );
  }

  /**
   * Long-polls the leader for a few seconds, at most until `untilMs`. True means that the lock seems free, and is only
   * a reason to try acquiring it. `sinceMs` is when the caller began to wait: the leader wakes the longest waiter
   * first. Both times are monotonic.
   */
  waitUntilFree(sinceMs: number, untilMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock } = this.#ctx;
    const beganMs = clock.monotonicMs();
    const endMs = Math.min(untilMs, beganMs + LOCK_LIMITS.waitMs);
    const readFor = () => {
      const nowMs = clock.monotonicMs();
      const waitedMs = Math.min(Math.floor(nowMs - sinceMs), MAX_UINT32);
      const lockWait = { waitMs: Math.max(0, Math.ceil(endMs - nowMs)), waitedMs };
      return { kind: ReadKind.READ_LOCK, key: this.#key, lockWait };
    };
    const decode = (result: KvResult): boolean => !readResult(result).exists;
    const timeoutMs = Math.max(1, Math.min(untilMs, endMs + OVERDUE_MS) - beganMs);
    return this.#send({ name: "lock", readFor, isLongPoll: true, decode }, { timeoutMs, signal });
  }

  #send<T>(
    init: Omit<OperationInit, "routeKey" | "resolve" | "reject"> & { readonly decode: (result: KvResult) => T },
    options: CallOptions | undefined,
  ): Promise<T> {
    return send<T>(this.#ctx, { routeKey: toLatin1(this.#key), ...init }, options);
  }
}
