/** The sequential model of a single key, and the client calls that carry out its operations. */
import { InvariantError, RheaError } from "@rhea/common";
import type { Model, Step } from "../model.js";

interface Write {
  readonly key: string;
  /**
   * Marks the value as expiring; a separate `expire` operation decides when. Infinity makes the key permanent.
   * Without it, a put does so too, unless it has `keepTtl`, and other writes keep the TTL.
   */
  readonly ttlMs?: number | undefined;
}

/** An operation on one key that holds a value or nothing. `null` is "absent", everywhere. */
export type RegisterOp =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "contains"; readonly key: string }
  | { readonly kind: "ttl"; readonly key: string }
  | (Write & { readonly kind: "put"; readonly value: string; readonly keepTtl?: boolean })
  /** Appends "," and `value`, or writes `value` where there is nothing. */
  | (Write & { readonly kind: "merge"; readonly value: string })
  | { readonly kind: "delete"; readonly key: string }
  | (Write & { readonly kind: "getAndPut"; readonly value: string })
  | (Write & { readonly kind: "putIfAbsent"; readonly value: string })
  | (Write & {
      readonly kind: "cas";
      readonly expected: string | null;
      /** `null` deletes. */
      readonly value: string | null;
    })
  /**
   * Deletes the key if it has the TTL that the write of `value` gave it. Nobody calls it: record it with that write,
   * and leave it open.
   */
  | { readonly kind: "expire"; readonly key: string; readonly value: string };

/**
 * What the operation answered: `get`, `getAndPut` and `putIfAbsent` the value held before (null: absent), `cas` whether
 * it was applied, `contains` whether there is a value, `ttl` whether it expires (null: absent), a put with `keepTtl`
 * whether it found the key, the others always null.
 */
export type RegisterResult = string | boolean | null;

/**
 * `ttlFrom` identifies the write that set the TTL, by its value. Writes with a TTL must therefore use unique values, or
 * one write's `expire` could delete another's value.
 */
type State = { readonly value: string; readonly ttlFrom: string | undefined } | null;

/** Models the reads and writes of single keys, with and without a TTL. */
export const registerModel: Model<RegisterOp, RegisterResult, State> = {
  name: "register",
  keyOf: (op) => op.key,
  initial: null,
  step(current, op, outcome): Step<State> {
    const { result, state } = run(current, op);
    if (outcome !== undefined && outcome.result !== result) {
      return { ok: false, reason: `would answer ${show(result)}` };
    }
    return { ok: true, state };
  },
  isReadOnly(op, { result }) {
    if (op.kind === "get" || op.kind === "contains" || op.kind === "ttl") return true;
    if (op.kind === "putIfAbsent") return result !== null;
    return (op.kind === "cas" || op.kind === "put") && result === false;
  },
  identify: (current) =>
    current === null ? 0 : `${current.ttlFrom?.length ?? ""}:${current.ttlFrom ?? ""}${current.value}`,
  describe(op, outcome) {
    const answer = outcome === undefined ? "open" : show(outcome.result);
    const ttl = "ttlMs" in op && op.ttlMs !== undefined ? ` for ${op.ttlMs} ms` : "";
    if (op.kind === "put" && op.keepTtl === true) return `put ${show(op.value)} keeping the TTL -> ${answer}`;
    if (op.kind === "cas") return `cas ${show(op.expected)} => ${show(op.value)}${ttl} -> ${answer}`;
    return "value" in op ? `${op.kind} ${show(op.value)}${ttl} -> ${answer}` : `${op.kind} -> ${answer}`;
  },
  describeState: (current) => `${show(current?.value ?? null)}${current?.ttlFrom === undefined ? "" : " with a TTL"}`,
};

/** `updated`: the state whose TTL stays unless the write names one. */
function written(value: string | null, { ttlMs }: Write, updated: State = null): State {
  if (value === null) return null;
  return { value, ttlFrom: ttlMs === undefined ? updated?.ttlFrom : ttlMs === Infinity ? undefined : value };
}

function run(current: State, op: RegisterOp): { result: RegisterResult; state: State } {
  const before = current?.value ?? null;
  switch (op.kind) {
    case "get":
      return { result: before, state: current };
    case "contains":
      return { result: current !== null, state: current };
    case "ttl":
      return { result: current && current.ttlFrom !== undefined, state: current };
    case "put":
      if (op.keepTtl === true) return { result: current !== null, state: current && written(op.value, op, current) };
      return { result: null, state: written(op.value, op) };
    case "merge": {
      const value = before === null ? op.value : `${before},${op.value}`;
      return { result: null, state: { value, ttlFrom: written(op.value, op, current)?.ttlFrom } };
    }
    case "delete":
      return { result: null, state: null };
    case "getAndPut":
      return { result: before, state: written(op.value, op, current) };
    case "putIfAbsent":
      return { result: before, state: current ?? written(op.value, op) };
    case "cas":
      return before === op.expected
        ? { result: true, state: written(op.value, op, current) }
        : { result: false, state: current };
    case "expire":
      return { result: null, state: current?.ttlFrom === op.value ? null : current };
  }
}

function show(value: RegisterResult): string {
  if (value === null) return "nothing";
  return typeof value === "boolean" ? String(value) : JSON.stringify(value);
}

/** A value as clients give it back. */
export interface Bytes {
  toString(): string;
}

/** The options of a read that keep it linearizable. */
export interface ReadOptions {
  readonly readFrom: "leader" | "nearest" | "any";
}

/** The options of a write. */
export type WriteOptions = Pick<Write, "ttlMs">;

/** What a client must be able to do to be driven by register operations: the calls of Rhea's client. */
export interface RegisterCalls {
  get(key: string, options?: ReadOptions): Promise<Bytes | undefined>;
  containsKey(key: string, options?: ReadOptions): Promise<boolean>;
  ttl(key: string, options?: ReadOptions): Promise<number | undefined>;
  put(key: string, value: string, options?: WriteOptions & { readonly keepTtl?: boolean }): Promise<void>;
  merge(key: string, value: string, options?: WriteOptions): Promise<void>;
  delete(key: string): Promise<void>;
  getAndPut(key: string, value: string, options?: WriteOptions): Promise<Bytes | undefined>;
  putIfAbsent(key: string, value: string, options?: WriteOptions): Promise<Bytes | undefined>;
  compareAndPut(key: string, expect: string | undefined, update: string, options?: WriteOptions): Promise<boolean>;
  compareAndPutAll(entries: readonly Comparison[], options?: WriteOptions): Promise<boolean>;
}

/** An entry of `compareAndPutAll`. */
export type Comparison = { readonly key: string; readonly expect: string | undefined } & (
  | { readonly update: string }
  | { readonly update: undefined; readonly delete: true }
);

/** Undefined stands for an absent key, before and after. */
export function comparisonOf(key: string, expect: string | undefined, update: string | undefined): Comparison {
  return update === undefined ? { key, expect, update, delete: true } : { key, expect, update };
}

function falseIfNotFound(error: unknown): false {
  if (error instanceof RheaError && error.code === "NOT_FOUND") return false;
  throw error;
}

/** Runs a register operation on a client and gives its response in the model's terms. Rejects as the client does. */
export async function runRegisterOp(
  client: RegisterCalls,
  op: RegisterOp,
  reading?: ReadOptions,
): Promise<RegisterResult> {
  const writing = "ttlMs" in op ? { ttlMs: op.ttlMs } : undefined;
  switch (op.kind) {
    case "get":
      return (await client.get(op.key, reading))?.toString() ?? null;
    case "contains":
      return client.containsKey(op.key, reading);
    case "ttl": {
      const ttlMs = await client.ttl(op.key, reading);
      return ttlMs === undefined ? null : ttlMs !== Infinity;
    }
    case "put":
      if (op.keepTtl === true) return client.put(op.key, op.value, { keepTtl: true }).then(() => true, falseIfNotFound);
      await client.put(op.key, op.value, writing);
      return null;
    case "merge":
      await client.merge(op.key, op.value, writing);
      return null;
    case "delete":
      await client.delete(op.key);
      return null;
    case "getAndPut":
      return (await client.getAndPut(op.key, op.value, writing))?.toString() ?? null;
    case "putIfAbsent":
      return (await client.putIfAbsent(op.key, op.value, writing))?.toString() ?? null;
    case "cas":
      if (op.value !== null) return client.compareAndPut(op.key, op.expected ?? undefined, op.value, writing);
      return client.compareAndPutAll([comparisonOf(op.key, op.expected ?? undefined, undefined)]);
    case "expire":
      throw new InvariantError(`history: ${op.key} cannot be told to expire`);
  }
}
