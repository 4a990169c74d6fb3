/** Overwrites keys with history, and checks afterwards that each acknowledged value is a version, in order. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { policyCallsOf } from "@rhea/proto";

const HISTORY = { versions: 100, maxAgeMs: 86_400_000 };
/** Fewer than are kept. */
const WRITES_PER_KEY = 40;

export interface VersionedWrites {
  /** Stops the writers. Resolves with the number of versions that it has checked. */
  judge(): Promise<number>;
}

/** Each writer has keys of its own under the prefix. `kv` is a client of this build. */
export async function startVersionedWrites(
  kv: RheaClient,
  writers: readonly RheaClient[],
  prefix: string,
): Promise<VersionedWrites> {
  await policyCallsOf(kv).set({ prefix, name: "versions", history: HISTORY });
  const written = new Map<string, string[]>();
  const ending = new AbortController();
  const running = Promise.all(
    writers.map(async (writer, index) => {
      for (let count = 0; !ending.signal.aborted; count++) {
        // Two keys at a time, so that some have versions from before and after any one moment.
        const key = `${prefix}${index}/${Math.floor(count / (2 * WRITES_PER_KEY))}/${count % 2}`;
        await writer.put(key, String(count));
        written.getOrInsert(key, []).push(String(count));
      }
    }),
  );
  running.catch(() => undefined); // reported by `judge`
  return {
    async judge() {
      ending.abort();
      await running;
      const found = new Map<string, string[]>();
      for await (const { key, versions } of kv.scanHistory({ prefix }))
        found.set(String(key), versions.map(({ value }) => String(value)).reverse());
      assert.deepEqual(found, written);
      return [...written.values()].flat().length;
    },
  };
}
