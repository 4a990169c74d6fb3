/** Mixed operations in one call. */
import { checkBatchOperation } from "../arguments/data-calls.js";
import { encodeKey, copyBytes, type Key, type Value } from "../keys.js";
import type { ReadOptions, WriteOptions } from "../options.js";
import type { Version } from "../version.js";
import type { Sequence, SingleKeyCalls } from "./single-key.js";

/** One operation of a batch: a call's name with its arguments. Its own TTL option overrides that of the batch. */
export type BatchOperation =
  | { readonly type: "get"; readonly key: Key }
  | { readonly type: "containsKey"; readonly key: Key }
  | { readonly type: "ttl"; readonly key: Key }
  | {
      readonly type: "put";
      readonly key: Key;
      readonly value: Value;
      readonly ttlMs?: number | undefined;
      readonly keepTtl?: boolean | undefined;
      readonly version?: Version | null;
    }
  | {
      readonly type: "putIfAbsent" | "getAndPut" | "merge";
      readonly key: Key;
      readonly value: Value;
      readonly ttlMs?: number | undefined;
    }
  | {
      readonly type: "compareAndPut";
      readonly key: Key;
      readonly expect?: Value | undefined;
      readonly update: Value;
      readonly ttlMs?: number | undefined;
    }
  | { readonly type: "delete"; readonly key: Key; readonly version?: Version | null }
  | { readonly type: "getSequence"; readonly key: Key; readonly step?: number }
  | { readonly type: "getLatestSequence"; readonly key: Key };

/** What an operation of a batch resolves to. */
export type BatchValue = Buffer | boolean | number | Sequence | undefined;

/** The batch call of the client. */
export interface BatchCalls {
  /**
   * Runs operations of several kinds; results in call order, each settled on its own; not atomic. Reads and writes form
   * groups that run one after the other, in parallel within a group; a write to a key that the group has already begins
   * a new one, so that operations on the same key happen in call order.
   */
  batch(
    operations: readonly BatchOperation[],
    options?: WriteOptions & ReadOptions,
  ): Promise<PromiseSettledResult<BatchValue>[]>;
}

const READS: ReadonlySet<BatchOperation["type"]> = new Set(["get", "containsKey", "ttl", "getLatestSequence"]);

function isRead(operation: BatchOperation): boolean {
  return READS.has(operation.type);
}

/** Copies the operation's buffers, which the caller may reuse. */
function copyOperation(operation: BatchOperation): BatchOperation {
  const fields = Object.entries(operation).map(([name, value]) => [name, copyBytes(value)] as const);
  return Object.fromEntries(fields) as unknown as BatchOperation;
}

/** Divides into groups; within one, order does not matter. */
export function groupBatch(operations: readonly BatchOperation[]): BatchOperation[][] {
  const groups: BatchOperation[][] = [];
  let group: BatchOperation[] = [];
  let keys = new Set<string>();
  for (const operation of operations) {
    const key = encodeKey(operation.key).toString("latin1");
    const first = group[0];
    if (first !== undefined && (isRead(first) !== isRead(operation) || (!isRead(operation) && keys.has(key)))) {
      groups.push(group);
      group = [];
      keys = new Set();
    }
    // The first group is sent within the call; by the time of a later one the caller may use its buffers again.
    group.push(groups.length === 0 ? operation : copyOperation(operation));
    keys.add(key);
  }
  if (group.length > 0) groups.push(group);
  return groups;
}

function run(
  calls: SingleKeyCalls,
  operation: BatchOperation,
  ofBatch: (WriteOptions & ReadOptions) | undefined,
): Promise<BatchValue> {
  const ttlMs = "ttlMs" in operation ? operation.ttlMs : undefined;
  const keepTtl = "keepTtl" in operation ? operation.keepTtl : undefined;
  const own = ttlMs !== undefined || keepTtl === true ? { ttlMs, keepTtl } : keepTtl === false && { keepTtl };
  const withTtl = own ? { ...ofBatch, ...own } : ofBatch;
  // `version: undefined` is passed on, so that the write is refused instead of becoming unconditional.
  const options = "version" in operation ? { ...withTtl, version: operation.version } : withTtl;
  switch (operation.type) {
    case "get":
      return calls.get(operation.key, options);
    case "containsKey":
      return calls.containsKey(operation.key, options);
    case "ttl":
      return calls.ttl(operation.key, options);
    case "merge":
      return calls.merge(operation.key, operation.value, options).then(() => undefined);
    case "put":
      return calls.put(operation.key, operation.value, options).then(() => undefined);
    case "putIfAbsent":
      return calls.putIfAbsent(operation.key, operation.value, options);
    case "getAndPut":
      return calls.getAndPut(operation.key, operation.value, options);
    case "compareAndPut":
      return calls.compareAndPut(operation.key, operation.expect, operation.update, options);
    case "delete":
      return calls.delete(operation.key, options).then(() => undefined);
    case "getSequence":
      return calls.getSequence(operation.key, operation.step, options);
    case "getLatestSequence":
      return calls.getLatestSequence(operation.key, options);
  }
}

export function createBatchCalls(calls: SingleKeyCalls): BatchCalls {
  return {
    async batch(operations, options) {
      const list = [...operations];
      for (const [index, operation] of list.entries()) checkBatchOperation(operation, `batch: operations[${index}]`);
      const results: PromiseSettledResult<BatchValue>[] = [];
      for (const group of groupBatch(list)) {
        const settled = await Promise.allSettled(group.map((operation) => run(calls, operation, options)));
        for (const result of settled) results.push(result);
      }
      return results;
    },
  };
}
