/** The keys, values and operations of every key-value benchmark. */
import { createValues, type Operation } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";

const WRITE_AT_ONCE = 256;

const hex = (value: bigint): string => value.toString(16).padStart(16, "0");

/** Key number `i`: splitmix64 in 16 hex digits, which spreads keys evenly. */
export function keyOf(i: number): string {
  const mix = (z: bigint, shift: bigint, factor: bigint) => BigInt.asUintN(64, (z ^ (z >> shift)) * factor);
  const seed = BigInt.asUintN(64, BigInt(i) + 0x9e3779b97f4a7c15n);
  return hex(mix(mix(mix(seed, 30n, 0xbf58476d1ce4e5b9n), 27n, 0x94d049bb133111ebn), 31n, 1n));
}

/** The keys that cut the key space into equal regions. */
export function splitKeys(regions: number): string[] {
  return Array.from({ length: regions - 1 }, (_, i) => hex((BigInt(i + 1) << 64n) / BigInt(regions)));
}

/** Writes every key once, and returns a put and a get of a random key. */
export async function prepareWorkload(
  client: RheaClient,
  { keys = 10_000, valueBytes = 100, prefix = "" } = {},
): Promise<{ readonly put: Operation; readonly get: Operation }> {
  const names = Array.from({ length: keys }, (_, i) => prefix + keyOf(i));
  const anyKey = (): string => names[Math.floor(Math.random() * keys)] ?? "";
  const nextValue = createValues(valueBytes);
  for (let i = 0; i < keys; i += WRITE_AT_ONCE)
    await Promise.all(names.slice(i, i + WRITE_AT_ONCE).map((key) => client.put(key, nextValue())));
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
