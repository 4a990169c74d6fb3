/**
 * Reads the requests of the KV service and checks their form, in etcd's order. Nothing here looks at the state. Apply
 * repeats these checks, except for duplicate keys and `max`, so changing what they accept needs a feature level.
 */
import { toLatin1 } from "@rhea/common";
import { decodeFewMessages } from "@rhea/proto";
import {
  SortOrder,
  SortTarget,
  TxnRequest,
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
} from "@rhea/proto/etcd";
import { ERRORS, decode } from "../status.js";
import { STEP_KEYS, type Work } from "../work.js";
import { NO_END, contains, single, spanOf, type Span } from "./span.js";

export type Operation =
  | { readonly kind: "range"; readonly span: Span; readonly request: RangeRequest }
  | { readonly kind: "put"; readonly span: Span; readonly request: PutRequest }
  | { readonly kind: "delete"; readonly span: Span; readonly request: DeleteRangeRequest }
  | Transaction;

export interface Transaction {
  readonly kind: "txn";
  readonly compares: readonly { readonly span: Span; readonly request: Compare }[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
}

export type OperationOf<Kind> = Extract<Operation, { kind: Kind }>;

/** The limit for all lists of a transaction together, which nesting could make hundreds of thousands. */
const MAX_NESTED_OPERATIONS = 4_096;
/** Decoded whole, 2 MiB of empty comparisons would take 100 MiB. */
const BOUNDED_TXN = { decode: (bytes: Uint8Array) => decodeFewMessages(TxnRequest, bytes, MAX_NESTED_OPERATIONS) };

const ORDERS: readonly number[] = Object.values(SortOrder);
const TARGETS: readonly number[] = Object.values(SortTarget);

export function rangeOperation(request: RangeRequest): OperationOf<"range"> {
  if (request.key.length === 0) throw ERRORS.emptyKey;
  if (!ORDERS.includes(request.sortOrder) || !TARGETS.includes(request.sortTarget)) throw ERRORS.invalidSort;
  return { kind: "range", span: spanOf(request), request };
}

export function putOperation(request: PutRequest): OperationOf<"put"> {
  if (request.key.length === 0) throw ERRORS.emptyKey;
  if (request.ignoreValue && request.value.length > 0) throw ERRORS.valueProvided;
  if (request.ignoreLease && request.lease !== 0n) throw ERRORS.leaseProvided;
  return { kind: "put", span: single(toLatin1(request.key)), request };
}

export function deleteOperation(request: DeleteRangeRequest): OperationOf<"delete"> {
  if (request.key.length === 0) throw ERRORS.emptyKey;
  return { kind: "delete", span: spanOf(request), request };
}

/**
 * `max` is etcd's --max-txn-ops: the limit for each list, less the lengths of the enclosing lists. Apply omits it,
 * since the leader has checked it.
 */
export function readTransaction(bytes: Uint8Array, max = MAX_NESTED_OPERATIONS, all = { count: 0 }): Transaction {
  const lists = decode(BOUNDED_TXN, bytes);
  if (lists === undefined) throw ERRORS.tooManyOps;
  const { compare, success, failure } = lists;
  const longest = Math.max(compare.length, success.length, failure.length);
  all.count += compare.length + success.length + failure.length;
  if (longest > max || all.count > MAX_NESTED_OPERATIONS) throw ERRORS.tooManyOps;
  if (compare.some(({ key }) => key.length === 0)) throw ERRORS.emptyKey;
  const read = ({ requestRange, requestPut, requestDeleteRange, requestTxn }: RequestOp): Operation => {
    if (requestRange !== null) return rangeOperation(requestRange);
    if (requestPut !== null) return putOperation(requestPut);
    if (requestDeleteRange !== null) return deleteOperation(requestDeleteRange);
    if (requestTxn !== null) return readTransaction(requestTxn, max - longest, all);
    throw ERRORS.keyNotFound;
  };
  const compares = compare.map((request) => ({ span: spanOf(request), request }));
  return { kind: "txn", compares, success: success.map(read), failure: failure.map(read) };
}

/** Whether the operation or any nested operation is of this kind. */
export function has(operation: Operation, kind: "put" | "delete"): boolean {
  if (operation.kind !== "txn") return operation.kind === kind;
  return operation.success.some((one) => has(one, kind)) || operation.failure.some((one) => has(one, kind));
}

/** Sums `measure` over the operation and its nested operations, in both branches. */
export function sumOver(operation: Operation, measure: (one: Operation) => number): number {
  let sum = measure(operation);
  if (operation.kind !== "txn") return sum;
  for (const one of operation.success) sum += sumOver(one, measure);
  for (const one of operation.failure) sum += sumOver(one, measure);
  return sum;
}

interface Written {
  readonly puts: Set<string>;
  readonly deletions: Span[];
}

/**
 * Throws `duplicateKey` where one branch may put a key twice, or put and delete it. Like etcd, it treats an open-ended
 * range as empty.
 */
export function* checkDuplicates({ success, failure }: Transaction): Work<Written> {
  const [one, other] = [yield* writtenBy(success), yield* writtenBy(failure)];
  for (const key of other.puts) one.puts.add(key);
  return { puts: one.puts, deletions: [...one.deletions, ...other.deletions] };
}

function* writtenBy(operations: readonly Operation[]): Work<Written> {
  const puts = new Set<string>();
  const deletions = operations.flatMap((one) => (one.kind === "delete" && one.span.end !== NO_END ? [one.span] : []));
  const put = (key: string): void => {
    if (puts.has(key) || deletions.some((span) => contains(span, key))) throw ERRORS.duplicateKey;
    puts.add(key);
  };
  for (const operation of operations) {
    if (operation.kind !== "txn") continue;
    const inner = yield* checkDuplicates(operation);
    for (const key of inner.puts) {
      put(key);
      yield;
    }
    deletions.push(...inner.deletions);
  }
  for (const operation of operations) {
    if (operation.kind === "put") put(operation.span.start);
    if (deletions.length > STEP_KEYS) yield;
  }
  return { puts, deletions };
}
