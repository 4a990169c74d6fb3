/** One run of a transaction's callback: gives it `tx`, buffers its writes, and commits them if its reads still hold. */
import { EMPTY_BYTES, RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { TxnOp, TxnResult } from "@rhea/proto";
import { INTERACTIVE_CALLS } from "../arguments/data-calls.js";
import { withChecks } from "../arguments/signature.js";
import type { LockGrant } from "../calls/atomic.js";
import type { CallContext } from "../calls/call-context.js";
import { deleteOf, putOf, sendTransaction, type TransactionEntry } from "../calls/transaction-command.js";
import { encodeKey, quoteKey, type Key, type Value } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { Deadline } from "./deadline.js";
import { checkKeyCount, type ReadSet } from "./read-set.js";

/** What the callback of `transaction` reads and writes with. It is valid until the callback returns. */
export interface InteractiveTransaction {
  /** The key's value, or undefined if it is absent. All reads see one instant, and the callback's earlier writes. */
  get(key: Key): Promise<Buffer | undefined>;
  /** As `get`, in the order of `keys`. */
  multiGet(keys: readonly Key[]): Promise<(Buffer | undefined)[]>;
  /** Writes the key at the commit. Without `ttlMs` it never expires. */
  put(key: Key, value: Value, options?: { readonly ttlMs?: number | undefined }): void;
  /** Deletes the key at the commit. */
  delete(key: Key): void;
  /** Requires the lock to be held at the commit. Otherwise the transaction rejects with LOCK_LOST, without a retry. */
  checkLock(lock: LockGrant): void;
}

/** The body of a transaction. It may run several times, so it should have no effect other than through `tx`. */
export type TransactionCallback<T> = (tx: InteractiveTransaction) => T | PromiseLike<T>;

/** `conflict`: a key (Latin-1) that changed after it was read. */
export type RunResult<T> = { readonly value: T } | { readonly conflict: string };

export class CallbackRun {
  /** The last write of each key (Latin-1). */
  readonly writes = new Map<string, TransactionEntry>();
  readonly #reads: ReadSet;
  readonly #lockChecks: TransactionEntry[] = [];
  #pendingReads = 0;
  #hasEnded = false;

  constructor(reads: ReadSet) {
    this.#reads = reads;
  }

  /** After a conflict, neither the callback's result nor its error counts: it may have caught the read's error. */
  async call<T>(callback: TransactionCallback<T>, deadline: Deadline): Promise<RunResult<T>> {
    const [outcome] = await Promise.allSettled([deadline.race(() => callback(this.#createHandle()))]);
    this.#hasEnded = true;
    if (this.#reads.changedKey !== undefined) return { conflict: this.#reads.changedKey };
    if (outcome.status === "rejected") throw outcome.reason;
    if (this.#pendingReads === 0) return { value: outcome.value };
    const message = "transaction: the callback returned before its reads did, so nothing was written: await them";
    throw new RheaError("INVALID_ARGUMENT", message);
  }

  /** Returns the key of a conflict, if there was one. A run that only read took effect at its last read. */
  async commit(ctx: CallContext, options: CallOptions): Promise<string | undefined> {
    if (this.writes.size + this.#lockChecks.length === 0) return undefined;
    const checks = [...this.#reads.seen].map(([key, revision]) => ({
      key: fromLatin1(key),
      ops: revision === undefined ? TxnOp.TXN_CHECK : TxnOp.TXN_CHECK_REVISION,
      revision,
    }));
    const entries = [...checks, ...this.#lockChecks, ...this.writes.values()];
    checkKeyCount(new Set(entries.map(({ key }) => toLatin1(key))).size);
    const { applied, value } = await sendTransaction(ctx, "transaction", entries, options);
    if (applied) return undefined;
    // A store that has not yet learned of feature level 9 names no check.
    const failed = entries[TxnResult.decode(value ?? EMPTY_BYTES).failedEntry ?? 0];
    if (failed?.ops !== TxnOp.TXN_CHECK_LOCK) return toLatin1(failed?.key ?? EMPTY_BYTES);
    const message = `transaction: lock ${quoteKey(failed.key)} is no longer held, so nothing was written`;
    throw new RheaError("LOCK_LOST", message, { details: { maybeApplied: false } });
  }

  #createHandle(): InteractiveTransaction {
    const calls: InteractiveTransaction = {
      get: (key) => handled(this.#read([key]).then(([value]) => value)),
      multiGet: (keys) => handled(this.#read(keys)),
      put: (key, value, options) => this.#write(putOf(key, value, options)),
      delete: (key) => this.#write(deleteOf(key)),
      checkLock: ({ key, fencingToken }) => {
        this.#requireRunning();
        this.#lockChecks.push({ ops: TxnOp.TXN_CHECK_LOCK, key: encodeKey(key), revision: fencingToken });
      },
    };
    return withChecks(calls, INTERACTIVE_CALLS);
  }

  async #read(given: readonly Key[]): Promise<(Buffer | undefined)[]> {
    this.#requireRunning();
    const keys = given.map((key) => toLatin1(encodeKey(key)));
    const own = keys.map((key) => this.writes.get(key));
    this.#pendingReads++;
    const stored = await this.#reads.read(keys.filter((_, at) => !own[at])).finally(() => this.#pendingReads--);
    return keys.map((key, at) => {
      const value = own[at]?.value ?? stored.get(key);
      return value && Buffer.from(value);
    });
  }

  #write(entry: TransactionEntry): void {
    this.#requireRunning();
    this.writes.set(toLatin1(entry.key), entry);
  }

  #requireRunning(): void {
    if (this.#hasEnded)
      throw new RheaError("INVALID_ARGUMENT", "transaction: tx was used after its callback had ended");
  }
}

/** A conflict rejects all pending reads, and the callback stops at the first. The others must not end the process. */
function handled<T>(read: Promise<T>): Promise<T> {
  void Promise.allSettled([read]);
  return read;
}
