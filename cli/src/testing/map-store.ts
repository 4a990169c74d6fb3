import { setImmediate as nextTurn } from "node:timers/promises";
import type { Key, RheaClient, Value } from "@rhea/client";

/** A correct store in a map, until a test replaces {@link MapStore.serve}. */
export class MapStore {
  readonly values = new Map<string, string>();
  /** Calls so far. */
  calls = 0;
  /** Stands between every call and its effect, `apply`. */
  serve: (call: { readonly name: string; readonly key: string }, apply: () => unknown) => unknown = (_, apply) =>
    apply();

  /** Each call takes effect in a later turn, and is answered in yet another. */
  client(): RheaClient {
    const { values } = this;
    const call =
      <A extends unknown[], R>(name: string, apply: (key: string, ...rest: A) => R) =>
      async (key: Key | undefined, ...rest: A): Promise<R> => {
        await nextTurn();
        this.calls++;
        const result = await this.serve({ name, key: String(key) }, () => apply(String(key), ...rest));
        await nextTurn();
        return result as R;
      };
    const read = (key: string) => (values.has(key) ? Buffer.from(values.get(key) ?? "") : undefined);
    const swap = (key: string, value: Value | undefined) => {
      const before = read(key);
      if (value === undefined) values.delete(key);
      else values.set(key, String(value));
      return before;
    };
    const within = (start: string, end?: Key) => [...values.keys()].filter((key) => key >= start && key < String(end));
    const scan = call("scan", (start, end?: Key, limit?: number) =>
      within(start, end)
        .sort()
        .slice(0, limit)
        .map((key) => ({ key: Buffer.from(key), value: Buffer.from(values.get(key) ?? "") })),
    );
    const client: Partial<RheaClient> = {
      get: call("get", read),
      put: call("put", (key, value: Value) => void swap(key, value)),
      delete: call("delete", (key) => void swap(key, undefined)),
      getAndPut: call("getAndPut", swap),
      putIfAbsent: call("putIfAbsent", (key, value: Value) => read(key) ?? swap(key, value)),
      compareAndPut: call("compareAndPut", (key, expect: Value | undefined, update: Value | undefined) => {
        const isEqual = values.get(key) === expect;
        if (isEqual) swap(key, update);
        return isEqual;
      }),
      scan: ({ start, end, limit } = {}) => scan(start, end, limit),
      deleteRange: call("deleteRange", (start, end?: Key) => {
        for (const key of within(start, end)) values.delete(key);
      }),
      close: async () => undefined,
    };
    return client as RheaClient;
  }
}
