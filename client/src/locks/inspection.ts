/** The calls on other clients' locks: watching, listing and breaking them. */
import { RheaError, quoteKey, toLatin1 } from "@rhea/common";
import { CommandKind, LOCK_LIMITS, ReadKind } from "@rhea/proto";
import { LockOwner as WireOwner, type KeyValue, type ReadResult } from "@rhea/proto";
import { commandResult, encodeCommand, readResult, send, type CallContext } from "../calls/call-context.js";
import { scanNamespace } from "../calls/namespace-scan.js";
import { detach, encodeKey, encodeRange, type Key, type KeyRange } from "../keys.js";
import { numberOption } from "../option-range.js";
import type { CallOptions } from "../options.js";
import type { Operation } from "../sending/operation.js";
import { Retries, type RetryDependencies, type StalenessOptions } from "../watch/retries.js";
import { decodeOwner, ownerFrom, type LockOwner } from "./lock-requests.js";

/** A lock's name with its holder. */
export interface HeldLock extends LockOwner {
  readonly key: Buffer;
}

/** `timeoutMs` applies to the first read. `signal` ends the loop with CANCELLED. */
export interface WatchLockOptions extends CallOptions, StalenessOptions {}

/** Which grant to end. */
export interface BreakLockOptions extends CallOptions {
  /** The token that the holder must have; default: any. Undefined is refused as a likely mistake. */
  readonly fencingToken?: number;
}

/**  Watching and listing need the grant to read the names. */
export interface LockInspectionCalls {
  /**
   * Yields a lock's holder now and after each change; undefined: it is free. It continues through outages. States come
   * in order, but one that ends before the loop has read it is skipped.
   */
  watchLock(name: Key, options?: WatchLockOptions): AsyncGenerator<LockOwner | undefined, void, undefined>;
  /**
   * Lists the held locks of a range, by default all, in the order of their names. Each page is linearizable and has
   * `timeoutMs`; the whole list is not a snapshot.
   */
  locks(options?: KeyRange & CallOptions): AsyncGenerator<HeldLock, void, undefined>;
  /**
   * Frees a lock, and returns who held it; undefined: nobody. For administrators only. A holder that is alive learns
   * of it only at its next renewal. Rejects with CONDITION_FAILED if the holder does not have `fencingToken`.
   */
  breakLock(name: Key, options?: BreakLockOptions): Promise<LockOwner | undefined>;
}

const entriesOf = (rows: readonly KeyValue[]): HeldLock[] =>
  rows.map(({ key, value }) => ({ key: detach(key), ...decodeOwner(WireOwner.decode(value)) }));

const LOCKS = { name: "locks", kind: ReadKind.READ_SCAN_LOCKS, entriesOf };

const tokenOf = ({ lockOwner }: ReadResult): number => lockOwner?.fencingToken ?? 0;

async function* watchLock(
  ctx: CallContext,
  retries: Retries,
  key: Buffer,
  { signal, timeoutMs }: CallOptions,
): AsyncGenerator<LockOwner | undefined, void, undefined> {
  const [read, { waitMs }] = [{ kind: ReadKind.READ_WATCH_LOCK, key }, LOCK_LIMITS];
  const request = { name: "watchLock", routeKey: toLatin1(key), read, decode: readResult };
  let known = await send(ctx, request, { signal, timeoutMs });
  yield ownerFrom(known.lockOwner);
  const attempt = (isRetry: boolean): Promise<ReadResult> => {
    // A retry does not wait, so that the end of an outage is reported at once.
    if (isRetry) return send(ctx, request, { signal });
    const poll = {
      ...request,
      read: { ...read, lockWait: { waitMs, fencingToken: tokenOf(known) } },
      isLongPoll: true,
    };
    return send(ctx, poll, { signal, timeoutMs: 2 * waitMs });
  };
  for (;;) {
    const result = await retries.run({ key: request.routeKey, isWanted: () => signal?.aborted !== true, attempt });
    // `more` means that the poll ended without reading the holder. Every grant has a new token.
    if (result.more || tokenOf(result) === tokenOf(known)) continue;
    known = result;
    yield ownerFrom(known.lockOwner);
  }
}

async function breakLock(ctx: CallContext, name: Key, options: BreakLockOptions): Promise<LockOwner | undefined> {
  const key = encodeKey(name);
  const ifRevision =
    "fencingToken" in options ? numberOption(options.fencingToken, "fencingToken", 1, Number.MAX_SAFE_INTEGER) : null;
  const encode = (operation: Operation): void =>
    encodeCommand(ctx, operation, { kind: CommandKind.CMD_BREAK_LOCK, key, ifRevision });
  const request = { name: "breakLock", routeKey: toLatin1(key), encode, decode: commandResult };
  const { applied, lockOwner } = await send(ctx, request, options);
  if (applied || lockOwner === null) return ownerFrom(lockOwner);
  const what = `lock ${quoteKey(key)} is held with token ${lockOwner.fencingToken}, not ${ifRevision ?? 0}`;
  throw new RheaError("CONDITION_FAILED", `${what}, so it was not broken`);
}

export function createLockInspectionCalls(ctx: CallContext, retrying: RetryDependencies): LockInspectionCalls {
  return {
    watchLock: (name, options = {}) => watchLock(ctx, new Retries(retrying, options), encodeKey(name), options),
    locks: (options) => scanNamespace(ctx, LOCKS, encodeRange(options ?? {}), options),
    breakLock: (name, options = {}) => breakLock(ctx, name, options),
  };
}
