import type { Model, Step } from "../model.js";

/** An operation on one key that holds a value or nothing. `null` is "absent", everywhere. */
export type RegisterOp =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "put"; readonly key: string; readonly value: string }
  /** Appends "," and `value`, or writes `value` where there is nothing. */
  | { readonly kind: "merge"; readonly key: string; readonly value: string }
  | { readonly kind: "delete"; readonly key: string }
  | { readonly kind: "getAndPut"; readonly key: string; readonly value: string }
  | { readonly kind: "putIfAbsent"; readonly key: string; readonly value: string }
  | {
      readonly kind: "cas";
      readonly key: string;
      readonly expected: string | null;
      /** `null` deletes. */
      readonly value: string | null;
    };

/**
 * What the operation answered: `get`, `getAndPut` and `putIfAbsent` the value held before (null: absent), `cas` whether it was applied,
 * `put`, `merge` and `delete` always null.
 */
export type RegisterResult = string | boolean | null;

type Held = string | null;

/** Models put, merge, get, delete, getAndPut, putIfAbsent and compare-and-put on independent keys. */
export const registerModel: Model<RegisterOp, RegisterResult, Held> = {
  name: "register",
  keyOf: (op) => op.key,
  initial: null,
  step(held, op, outcome): Step<Held> {
    const { result, state } = run(held, op);
    if (outcome !== undefined && outcome.result !== result) {
      return { ok: false, reason: `would answer ${show(result)}` };
    }
    return { ok: true, state };
  },
  isReadOnly(op, { result }) {
    if (op.kind === "get") return true;
    if (op.kind === "putIfAbsent") return result !== null;
    return op.kind === "cas" && result === false;
  },
  // No value can be the number.
  identify: (held) => held ?? 0,
  describe(op, outcome) {
    const answer = outcome === undefined ? "open" : show(outcome.result);
    switch (op.kind) {
      case "get":
      case "delete":
        return `${op.kind} -> ${answer}`;
      case "put":
      case "merge":
      case "getAndPut":
      case "putIfAbsent":
        return `${op.kind} ${show(op.value)} -> ${answer}`;
      case "cas":
        return `cas ${show(op.expected)} => ${show(op.value)} -> ${answer}`;
    }
  },
  describeState: show,
};

function run(held: Held, op: RegisterOp): { result: RegisterResult; state: Held } {
  switch (op.kind) {
    case "get":
      return { result: held, state: held };
    case "put":
      return { result: null, state: op.value };
    case "merge":
      return { result: null, state: held === null ? op.value : `${held},${op.value}` };
    case "delete":
      return { result: null, state: null };
    case "getAndPut":
      return { result: held, state: op.value };
    case "putIfAbsent":
      return { result: held, state: held ?? op.value };
    case "cas":
      return held === op.expected ? { result: true, state: op.value } : { result: false, state: held };
  }
}

function show(value: RegisterResult): string {
  if (value === null) return "nothing";
  return typeof value === "boolean" ? String(value) : JSON.stringify(value);
}

/** A value as clients give it back. */
interface Bytes {
  toString(): string;
}

/** What a client must be able to do to be driven by register operations: the calls of Rhea's client. */
export interface RegisterCalls {
  get(key: string): Promise<Bytes | undefined>;
  put(key: string, value: string): Promise<void>;
  merge(key: string, value: string): Promise<void>;
  delete(key: string): Promise<void>;
  getAndPut(key: string, value: string): Promise<Bytes | undefined>;
  putIfAbsent(key: string, value: string): Promise<Bytes | undefined>;
  compareAndPut(key: string, expect: string | undefined, update: string | undefined): Promise<boolean>;
}

/** Runs a register operation on a client and gives its answer in the model's terms. Rejects as the client does. */
export async function runRegisterOp(client: RegisterCalls, op: RegisterOp): Promise<RegisterResult> {
  switch (op.kind) {
    case "get":
      return (await client.get(op.key))?.toString() ?? null;
    case "put":
      await client.put(op.key, op.value);
      return null;
    case "merge":
      await client.merge(op.key, op.value);
      return null;
    case "delete":
      await client.delete(op.key);
      return null;
    case "getAndPut":
      return (await client.getAndPut(op.key, op.value))?.toString() ?? null;
    case "putIfAbsent":
      return (await client.putIfAbsent(op.key, op.value))?.toString() ?? null;
    case "cas":
      return client.compareAndPut(op.key, op.expected ?? undefined, op.value ?? undefined);
  }
}
