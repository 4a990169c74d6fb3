import { setImmediate as nextTurn } from "node:timers/promises";
import type { CompareAndPutEntry, Key, Lock, LockOwner, PutEntry, RheaClient, Value, WriteOptions } from "@rhea/client";
import { RheaError } from "@rhea/common";

const READS = ["get", "containsKey", "ttl", "multiGet", "scan", "getLatestSequence", "readOwner"];

interface Call {
  readonly name: string;
  readonly key: string;
  readonly isRead: boolean;
}

/**
 * A correct store in a map, until a test replaces {@link MapStore.serve}. No time passes in it: TTLs and leases never
 * end.
 */
export class MapStore {
  readonly values = new Map<string, string>();
  readonly sequences = new Map<string, number>();
  readonly owners = new Map<string, LockOwner>();
  /** Calls so far. */
  calls = 0;
  /** Stands between every call and its effect, `apply`. */
  serve: (call: Call, apply: () => unknown) => unknown = (_, apply) => apply();
  readonly #expiring = new Set<string>();

  client(): RheaClient {
    const scan = this.#call("scan", (start, end?: Key, limit?: number) =>
      this.#within(start, end)
        .slice(0, limit)
        .map((key) => ({ key: Buffer.from(key), value: Buffer.from(this.values.get(key) ?? "") })),
    );
    const client: Partial<RheaClient> = {
      ...this.#keyCalls(),
      ...this.#listCalls(),
      scan: ({ start, end, limit } = {}) => scan(start, end, limit),
      reverseScan: async ({ start, end, limit } = {}) => (await scan(start, end)).reverse().slice(0, limit),
      async *iterator({ start, end, limit } = {}) {
        yield* await scan(start, end, limit);
      },
      getSequence: this.#call("getSequence", (key, step?: number) => {
        const start = this.sequences.get(key) ?? 0;
        const end = start + (step ?? 1);
        this.sequences.set(key, end);
        return { start, end };
      }),
      getLatestSequence: this.#call("getLatestSequence", (key) => this.sequences.get(key) ?? 0),
      resetSequence: this.#call("resetSequence", (key) => void this.sequences.delete(key)),
      lock: (name) => this.#lock(name),
      close: async () => undefined,
    };
    return client as RheaClient;
  }

  /** Each call takes effect in a later event-loop iteration, and resolves in yet another. */
  #call<A extends unknown[], R>(name: string, apply: (key: string, ...rest: A) => R) {
    return async (key: Key | undefined, ...rest: A): Promise<R> => {
      await nextTurn();
      this.calls++;
      const call = { name, key: String(key), isRead: READS.includes(name) };
      const result = await this.serve(call, () => apply(String(key), ...rest));
      await nextTurn();
      return result as R;
    };
  }

  #keyCalls(): Partial<RheaClient> {
    const { values } = this;
    const put = this.#call(
      "put",
      (key, value: Value, { keepTtl, ttlMs = Infinity }: WriteOptions & { keepTtl?: boolean | undefined } = {}) => {
        if (keepTtl === true && !values.has(key)) return false;
        this.#swap(key, value, keepTtl === true ? {} : { ttlMs });
        return true;
      },
    );
    return {
      get: this.#call("get", (key) => this.#read(key)),
      containsKey: this.#call("containsKey", (key) => values.has(key)),
      ttl: this.#call("ttl", (key) => (values.has(key) ? (this.#expiring.has(key) ? 1 : Infinity) : undefined)),
      async put(key, value, options) {
        if (!(await put(key, value, options))) throw new RheaError("NOT_FOUND", "the key does not exist");
      },
      delete: this.#call("delete", (key) => void this.#swap(key, undefined)),
      getAndPut: this.#call("getAndPut", (key, value: Value, options?: WriteOptions) =>
        this.#swap(key, value, options),
      ),
      putIfAbsent: this.#call(
        "putIfAbsent",
        (key, value: Value, options?: WriteOptions) => this.#read(key) ?? this.#swap(key, value, options),
      ),
      merge: this.#call("merge", (key, value: Value, options?: WriteOptions) => {
        this.#swap(key, [values.get(key) ?? [], String(value)].flat().join(), options);
      }),
      compareAndPut: this.#call(
        "compareAndPut",
        (key, expect: Value | undefined, update: Value, options?: WriteOptions) =>
          this.#compare([{ key, expect, update }], options),
      ),
    };
  }

  #listCalls(): Partial<RheaClient> {
    const list =
      <T, R>(name: string, apply: (items: readonly T[], options?: WriteOptions) => R) =>
      (items: readonly T[], options?: WriteOptions) =>
        this.#call(name, () => apply(items, options))("");
    const remove = (keys: readonly Key[]) => keys.forEach((key) => this.#swap(String(key), undefined));
    return {
      multiGet: list("multiGet", (keys: readonly Key[]) => keys.map((key) => this.#read(String(key)))),
      putAll: list("putAll", (entries: readonly PutEntry[], options) =>
        entries.forEach(({ key, value }) => this.#swap(String(key), value, { ttlMs: options?.ttlMs ?? Infinity })),
      ),
      compareAndPutAll: list("compareAndPutAll", (entries: readonly CompareAndPutEntry[], options) =>
        this.#compare(entries, options),
      ),
      deleteAll: list("deleteAll", remove),
      deleteRange: this.#call("deleteRange", (start, end?: Key) =>
        remove(this.#within(start, end)),
      ) as RheaClient["deleteRange"],
    };
  }

  /** Never waits. */
  #lock(name: Key): Lock {
    const { owners } = this;
    const lock = {
      isHeld: false,
      fencingToken: 0,
      owner: undefined as LockOwner | undefined,
      tryLock: ({ context = "" }) =>
        this.#call("tryLock", (key) => {
          lock.owner = owners.get(key);
          if (lock.owner !== undefined) return false;
          lock.fencingToken = this.calls;
          owners.set(key, { context: Buffer.from(context), fencingToken: this.calls, remainingMs: 1 });
          return (lock.isHeld = true);
        })(name),
      unlock: () =>
        this.#call("unlock", (key) => {
          if (owners.get(key)?.fencingToken === lock.fencingToken) owners.delete(key);
        })(name),
      readOwner: () => this.#call("readOwner", (key) => owners.get(key))(name),
    };
    return lock as unknown as Lock;
  }

  #read(key: string): Buffer | undefined {
    return this.values.has(key) ? Buffer.from(this.values.get(key) ?? "") : undefined;
  }

  /** Without `ttlMs`, the key keeps its TTL. */
  #swap(key: string, value: Value | undefined, options?: WriteOptions): Buffer | undefined {
    const before = this.#read(key);
    if (value === undefined) this.values.delete(key);
    else this.values.set(key, String(value));
    if (value === undefined || options?.ttlMs === Infinity) this.#expiring.delete(key);
    else if (options?.ttlMs !== undefined) this.#expiring.add(key);
    return before;
  }

  #compare(entries: readonly CompareAndPutEntry[], options: WriteOptions | undefined): boolean {
    const isEqual = entries.every(({ key, expect }) => this.values.get(String(key)) === expect);
    if (isEqual) for (const { key, update } of entries) this.#swap(String(key), update, options);
    return isEqual;
  }

  #within(start: string, end: Key | undefined): string[] {
    return [...this.values.keys()].filter((key) => key >= start && key < String(end)).sort();
  }
}
