/** `atomic`: builds a transaction and sends it as one command. The stores coordinate it, so a client that dies blocks nothing. */
import { EMPTY_BYTES, RheaError, toLatin1 } from "@rhea/common";
import { CommandKind, TRANSACTION_LIMITS, TxnOp, TxnResult, type CommandResult, type KeyValueInit } from "@rhea/proto";
import { TRANSACTION_CALLS } from "../arguments/data-calls.js";
import { withChecks } from "../arguments/signature.js";
import { detach, encodeKey, encodeValue, type Key, type Value } from "../keys.js";
import { ttlOf, type CallOptions } from "../options.js";
import { crossRegionOperation } from "./atomic-command.js";
import { submit, type CallContext } from "./call-context.js";

/** The outcome of {@link Transaction.commit}. */
export interface TransactionResult {
  /** False if a check failed. Nothing was written then. */
  readonly ok: boolean;
  /** One for each `get`, in call order; undefined for an absent key. Empty unless `ok`. */
  readonly values: (Buffer | undefined)[];
}

/**
 * A transaction under construction. Each method adds an operation and returns the same object, or throws for an invalid argument.
 * Checks and gets see the state before the writes, in whatever order they were added. The last write of a key wins.
 */
export interface Transaction {
  /** Requires the key to have this value, or with undefined, to be absent. Needs only a read grant. */
  check(key: Key, value: Value | undefined): Transaction;
  /** Adds the key's value to the result. Needs only a read grant. */
  get(key: Key): Transaction;
  /** Without `ttlMs` the key never expires. */
  put(key: Key, value: Value, options?: { readonly ttlMs?: number | undefined }): Transaction;
  delete(key: Key): Transaction;
  /**
   * Applies all operations or none, at most once for each call. Rejects with BATCH_TOO_LARGE beyond {@link TRANSACTION_LIMITS}, which
   * changes nothing, and otherwise as any write does.
   */
  commit(options?: CallOptions): Promise<TransactionResult>;
}

/** The client's call for transactions. */
export interface AtomicCalls {
  /** Begins a strictly serializable transaction on keys of any regions. Nothing is sent before `commit`. Needs feature level 8. */
  atomic(): Transaction;
}

type Entry = KeyValueInit & { readonly key: Buffer; readonly ops: TxnOp };

function checkLimit(what: "keys" | "operations", count: number): void {
  if (count <= TRANSACTION_LIMITS[what]) return;
  const message = `atomic: ${count} ${what}, ${TRANSACTION_LIMITS[what]} are allowed: use several transactions`;
  throw new RheaError("BATCH_TOO_LARGE", message);
}

async function commit(ctx: CallContext, entries: readonly Entry[], options?: CallOptions): Promise<TransactionResult> {
  if (entries.length === 0) return { ok: true, values: [] };
  const keys = [...new Set(entries.map(({ key }) => toLatin1(key)))];
  checkLimit("keys", keys.length);
  checkLimit("operations", entries.length);
  const isReadOnly = entries.every(({ ops }) => ops === TxnOp.TXN_CHECK || ops === TxnOp.TXN_GET);
  const call = { name: "atomic", keys, command: { kind: CommandKind.CMD_TRANSACTION, entries }, isReadOnly };
  const result = await new Promise<CommandResult>((resolve, reject) =>
    submit(ctx, crossRegionOperation(ctx, call, { resolve, reject }), options),
  );
  const { values } = TxnResult.decode(result.value ?? EMPTY_BYTES);
  return { ok: result.applied, values: values.map(({ value }) => (value === null ? undefined : detach(value))) };
}

function begin(ctx: CallContext): Transaction {
  const entries: Entry[] = [];
  const add = (ops: TxnOp, key: Key, fields?: KeyValueInit): Transaction => {
    entries.push({ ...fields, ops, key: encodeKey(key) });
    return transaction;
  };
  const transaction = withChecks<Transaction>(
    {
      check: (key, value) => add(TxnOp.TXN_CHECK, key, { expect: value === undefined ? null : encodeValue(value) }),
      get: (key) => add(TxnOp.TXN_GET, key),
      put: (key, value, options) => add(TxnOp.TXN_PUT, key, { value: encodeValue(value), ttlMs: ttlOf(options) }),
      delete: (key) => add(TxnOp.TXN_DELETE, key),
      commit: (options) => commit(ctx, [...entries], options),
    },
    TRANSACTION_CALLS,
  );
  return transaction;
}

export function createAtomicCalls(ctx: CallContext): AtomicCalls {
  return { atomic: () => begin(ctx) };
}
