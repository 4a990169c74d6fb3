import { RheaError } from "@rhea/common";
import type { Entry, RheaClient, ScanOptions } from "@rhea/client";

/** A client on a map, as far as the commands use it. */
export function fakeClient(values: Map<string, Buffer>): RheaClient {
  const client: Partial<RheaClient> = {
    async get(key) {
      return values.get(String(key));
    },
    async put(key, value) {
      if (String(key).startsWith("bad")) throw new RheaError("VALUE_TOO_LARGE", "value: too large");
      values.set(String(key), Buffer.from(value));
    },
    async putAll(entries) {
      for (const { key, value } of entries) await client.put?.(key, value);
    },
    async putIfAbsent(key, value) {
      const previous = values.get(String(key));
      if (previous === undefined) values.set(String(key), Buffer.from(value));
      return previous;
    },
    async delete(key) {
      values.delete(String(key));
    },
    async *iterator(options: ScanOptions = {}): AsyncGenerator<Entry, void, undefined> {
      yield* entriesOf(values, options);
    },
    scan: async (options = {}) => entriesOf(values, options),
    async getSequence(_key, step = 1) {
      return { start: 5, end: 5 + step };
    },
    async close() {
      return undefined;
    },
  };
  return client as RheaClient;
}

function entriesOf(values: ReadonlyMap<string, Buffer>, options: ScanOptions): Entry[] {
  const [start = "", end] = [options.start, options.end].map((bound) => bound?.toString());
  const keys = [...values.keys()].sort().filter((key) => key >= start && (end === undefined || key < end));
  return keys
    .slice(0, options.limit)
    .map((key) => ({ key: Buffer.from(key), value: values.get(key) ?? Buffer.alloc(0) }));
}
