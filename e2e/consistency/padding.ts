/** Makes a workload's values large in the stores, while its history and counterexamples keep the short ones. */
import { createHash } from "node:crypto";
import type { RheaClient } from "@rhea/client";
import type { MixClient } from "@rhea/linearizability";

/** Text that depends on `value` alone, and that LevelDB cannot compress. It has no comma. */
export function paddingOf(value: string, bytes: number): string {
  const hash = createHash("shake128", { outputLength: Math.ceil(0.75 * bytes) });
  return `~${hash.update(value).digest("base64")}`;
}

type Entry = Awaited<ReturnType<MixClient["scan"]>>[number];

/**
 * Adds `bytes` to each value that is written, and strips them from each that is read. A value with damaged padding is
 * returned as one that nobody wrote, so the history fails its check.
 */
export function withPadding(client: RheaClient, bytes: number): MixClient {
  // A merge joins values with commas, so each part has its own padding.
  const pad = (value: string) => value.replaceAll(/[^,]+/g, (part) => part + paddingOf(part, bytes));
  const padIfAny = (value: string | undefined) => (value === undefined ? undefined : pad(value));
  const strip = (stored: Buffer) => {
    const text = stored.toString();
    const value = text
      .split(",")
      .map((part) => part.slice(0, part.indexOf("~")))
      .join();
    return pad(value) === text ? value : `damaged: ${text.slice(0, 40)}`;
  };
  const stripIfAny = (stored: Buffer | undefined) => stored && strip(stored);
  const stripEntry = ({ key, value }: { key: Buffer; value: Buffer }): Entry => ({ key, value: strip(value) });
  return {
    get: (key, options) => client.get(key, options).then(stripIfAny),
    multiGet: async (keys, options) => (await client.multiGet(keys, options)).map(stripIfAny),
    scan: async (range) => (await client.scan(range)).map(stripEntry),
    reverseScan: async (range) => (await client.reverseScan(range)).map(stripEntry),
    async *iterator(range) {
      for await (const entry of client.iterator(range)) yield stripEntry(entry);
    },
    put: (key, value, options) => client.put(key, pad(value), options),
    merge: (key, value, options) => client.merge(key, pad(value), options),
    getAndPut: (key, value, options) => client.getAndPut(key, pad(value), options).then(stripIfAny),
    putIfAbsent: (key, value, options) => client.putIfAbsent(key, pad(value), options).then(stripIfAny),
    compareAndPut: (key, expect, update, options) => client.compareAndPut(key, padIfAny(expect), pad(update), options),
    putAll: (entries, options) =>
      client.putAll(
        entries.map(({ key, value }) => ({ key, value: pad(value) })),
        options,
      ),
    compareAndPutAll: (entries, options) =>
      client.compareAndPutAll(
        entries.map((entry) => {
          const compared = { key: entry.key, expect: padIfAny(entry.expect) };
          return entry.update === undefined ? { ...entry, ...compared } : { ...compared, update: pad(entry.update) };
        }),
        options,
      ),
    execute: () => Promise.reject(new Error("the values that a procedure writes cannot be padded")),
    invoke: (call) => client.invoke(call),
    containsKey: (key, options) => client.containsKey(key, options),
    ttl: (key, options) => client.ttl(key, options),
    delete: (key) => client.delete(key),
    deleteAll: (keys) => client.deleteAll(keys),
    deleteRange: (start, end) => client.deleteRange(start, end),
    getSequence: (key, step) => client.getSequence(key, step),
    getLatestSequence: (key, options) => client.getLatestSequence(key, options),
    resetSequence: (key) => client.resetSequence(key),
    lock: (key, options) => client.lock(key, options),
  };
}
