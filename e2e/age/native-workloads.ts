/** A queue and expiring keys. Both write ascending keys, so that no later write overlaps what they delete. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient } from "@rhea/client";
import { until } from "../harness/process.js";
import { PATIENCE_MS, assertValue, batchesOf, keyOf, valueOf, type Size } from "./workload.js";

const BATCH_KEYS = 64;
/** Region time is rounded to milliseconds. */
const ROUNDING_MS = 2;

/** Adds jobs at the tail, and reads and deletes as many at the head. */
export class QueueWorkload {
  readonly #size: Size;

  constructor(size: Size) {
    this.#size = size;
  }

  async replace(kv: RheaClient, generation: number): Promise<void> {
    const size = this.#size;
    for (const batch of batchesOf(generation * size.keys, size.keys, BATCH_KEYS)) {
      await kv.putAll(entriesOf("queue", batch, size));
      if (generation === 0) continue;
      const oldest = batch.map((index) => keyOf("queue", index - size.keys));
      const head = await kv.scan({ prefix: "queue/", limit: oldest.length });
      assert.deepEqual(
        head.map(({ key }) => String(key)),
        oldest,
      );
      for (const { key, value } of head) assertValue(value, String(key), size);
      await kv.deleteAll(oldest);
    }
  }

  async verify(kv: RheaClient, generation: number): Promise<void> {
    const size = this.#size;
    let count = 0;
    for await (const { key, value } of kv.iterator({ prefix: "queue/" })) {
      assert.equal(String(key), keyOf("queue", generation * size.keys + count++));
      assertValue(value, String(key), size);
    }
    assert.equal(count, size.keys, "the number of jobs");
  }
}

/** Only expiry deletes these keys. A generation waits for the last to expire, so a fast machine holds no more. */
export class TtlWorkload {
  readonly #size: Size;
  /** For each key of the current generation, the earliest time at which it may expire. */
  readonly #expiries = new Map<string, number>();

  constructor(size: Size) {
    this.#size = size;
  }

  async replace(kv: RheaClient, generation: number, ttlMs: number): Promise<void> {
    const size = this.#size;
    // Polling earlier would make the number of calls depend on the machine's speed.
    await sleep(Math.max(0, ([...this.#expiries.values()].at(-1) ?? 0) - performance.now()));
    await until("the keys expire", async () => (await kv.scan({ prefix: "ttl/", limit: 1 })).length === 0, PATIENCE_MS);
    this.#expiries.clear();
    for (const batch of batchesOf(generation * size.keys, size.keys, BATCH_KEYS)) {
      const entries = entriesOf("ttl", batch, size);
      for (const { key } of entries) this.#expiries.set(key, performance.now() + ttlMs - ROUNDING_MS);
      await kv.putAll(entries, { ttlMs });
    }
  }

  async verify(kv: RheaClient): Promise<void> {
    const missing = new Map(this.#expiries);
    for await (const { key, value } of kv.iterator({ prefix: "ttl/" })) {
      assert.ok(missing.delete(String(key)), `${String(key)} has come back`);
      assertValue(value, String(key), this.#size);
    }
    for (const [key, atMs] of missing) assert.ok(atMs <= performance.now(), `${key} is gone before its TTL`);
  }
}

function entriesOf(prefix: string, indexes: readonly number[], size: Size): { key: string; value: Buffer }[] {
  return indexes.map((index) => keyOf(prefix, index)).map((key) => ({ key, value: valueOf(key, size) }));
}
