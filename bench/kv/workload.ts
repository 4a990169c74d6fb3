/** The keys, values and operations of every key-value benchmark. */
import { createValues, type Operation } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";

const VALUE_BYTES = 100;
const WRITE_AT_ONCE = 256;
const BULK_KEYS = 1_000;
const BULK_WRITERS = 4;

interface Workload {
  readonly put: Operation;
  readonly get: Operation;
}

const hex = (value: bigint): string => value.toString(16).padStart(16, "0");

function splitmix64(i: number): bigint {
  const mix = (z: bigint, shift: bigint, factor: bigint) => BigInt.asUintN(64, (z ^ (z >> shift)) * factor);
  const seed = BigInt.asUintN(64, BigInt(i) + 0x9e3779b97f4a7c15n);
  return mix(mix(mix(seed, 30n, 0xbf58476d1ce4e5b9n), 27n, 0x94d049bb133111ebn), 31n, 1n);
}

/** Key number `i`: splitmix64 in 16 hex digits, which spreads keys evenly. */
export function keyOf(i: number): string {
  return hex(splitmix64(i));
}

/** The keys that cut the key space into equal regions. */
export function splitKeys(regions: number): string[] {
  return Array.from({ length: regions - 1 }, (_, i) => hex((BigInt(i + 1) << 64n) / BigInt(regions)));
}

/** Writes every key once, and returns a put and a get of a random key. */
export async function prepareWorkload(
  client: RheaClient,
  { keys = 10_000, valueBytes = VALUE_BYTES, prefix = "" } = {},
): Promise<Workload> {
  const names = Array.from({ length: keys }, (_, i) => prefix + keyOf(i));
  const anyKey = (): string => names[Math.floor(Math.random() * keys)] ?? "";
  const nextValue = createValues(valueBytes);
  for (let i = 0; i < keys; i += WRITE_AT_ONCE)
    await Promise.all(names.slice(i, i + WRITE_AT_ONCE).map((key) => client.put(key, nextValue())));
  return operationsOn(client, anyKey, nextValue);
}

/**
 * The same for millions of keys: it writes them in batches, in key order, and keeps them off the heap, whose
 * collections would slow the client.
 */
export async function prepareBulkWorkload(client: RheaClient, keys: number): Promise<Workload> {
  const numbers = new BigUint64Array(keys).map((_, i) => splitmix64(i)).sort();
  const packed = Buffer.alloc(8 * keys);
  numbers.forEach((value, i) => packed.writeBigUInt64BE(value, 8 * i));
  const keyAt = (i: number): string => packed.toString("hex", 8 * i, 8 * i + 8);
  let next = 0;
  const nextValue = createValues(VALUE_BYTES);
  const nextEntry = () => ({ key: keyAt(next++), value: nextValue() });
  const write = async (): Promise<void> => {
    while (next < keys) await client.putAll(Array.from({ length: Math.min(BULK_KEYS, keys - next) }, nextEntry));
  };
  await Promise.all(Array.from({ length: BULK_WRITERS }, write));
  return operationsOn(client, () => keyAt(Math.floor(Math.random() * keys)), nextValue);
}

function operationsOn(client: RheaClient, anyKey: () => string, nextValue: () => Uint8Array): Workload {
  return {
    put: { call: () => client.put(anyKey(), nextValue()) },
    get: {
      call: () => client.get(anyKey()),
      check(value) {
        if (value === undefined) throw new Error("a get found nothing, although every key was written");
      },
    },
  };
}
