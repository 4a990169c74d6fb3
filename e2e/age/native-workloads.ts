/** A queue and expiring keys. Both write ascending keys, so that no later write overlaps what they delete. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { until } from "../harness/process.js";
import { PATIENCE_MS, assertValue, batchesOf, keyOf, valueOf, type Size, type Workload } from "./workload.js";

const BATCH_KEYS = 64;
const DAY_MS = 86_400_000;

/** Adds jobs at the tail, and reads and deletes as many at the head. */
export function queueWorkload(size: Size): Workload<RheaClient> {
  return {
    async replace(kv, generation) {
      for (const { added, removed } of stepsOf("queue", generation, size)) {
        await kv.putAll(added);
        if (generation === 0) continue;
        const head = await kv.scan({ prefix: "queue/", limit: removed.length });
        assert.deepEqual(
          head.map(({ key }) => String(key)),
          removed,
        );
        for (const { key, value } of head) assertValue(value, String(key), size);
        await kv.deleteAll(removed);
      }
    },
    verify: (kv, generation) => verify(kv, "queue", generation, size),
  };
}

/**
 * Only expiry deletes these keys. A key's TTL is cut short once its successor is written: with one fixed TTL, the
 * amount of live data would depend on the machine's speed.
 */
export function ttlWorkload(size: Size): Workload<RheaClient> {
  return {
    async replace(kv, generation) {
      for (const { added, removed } of stepsOf("ttl", generation, size)) {
        await kv.putAll(added, { ttlMs: DAY_MS });
        if (generation === 0) continue;
        const renewals = await Promise.all(removed.map((key) => kv.renew(key, { ttlMs: 1 })));
        assert.ok(renewals.every(Boolean), "a key has expired early");
      }
      const older = { start: "ttl/", end: keyOf("ttl", generation * size.keys), limit: 1 };
      await until("the older keys expire", async () => (await kv.scan(older)).length === 0, PATIENCE_MS);
    },
    verify: (kv, generation) => verify(kv, "ttl", generation, size),
  };
}

function* stepsOf(prefix: string, generation: number, size: Size) {
  for (const batch of batchesOf(generation * size.keys, size.keys, BATCH_KEYS)) {
    const added = batch.map((index) => keyOf(prefix, index)).map((key) => ({ key, value: valueOf(key, size) }));
    yield { added, removed: batch.map((index) => keyOf(prefix, index - size.keys)) };
  }
}

async function verify(kv: RheaClient, prefix: string, generation: number, size: Size): Promise<void> {
  let count = 0;
  for await (const { key, value } of kv.iterator({ prefix: `${prefix}/` })) {
    assert.equal(String(key), keyOf(prefix, generation * size.keys + count++));
    assertValue(value, String(key), size);
  }
  assert.equal(count, size.keys, `the number of keys under ${prefix}/`);
}
