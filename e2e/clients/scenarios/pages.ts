import assert from "node:assert/strict";
import * as fc from "fast-check";
import { setBoundary } from "../../harness/boundaries.js";
import type { Entry } from "../driver.js";
import { LONG_MS, eventually, type Scenarios } from "../scenario.js";

/** More than a client's first two pages hold. */
const KEYS = 4_000;
const SHORT_MS = 100;
const position = fc.nat(KEYS - 1);
/** Writes every `step`-th key of a run in one transaction. Its keys expire together, even in several regions. */
const write = fc.record({
  from: position,
  step: fc.constantFrom(1, 7, 150),
  bytes: fc.constantFrom(0, 3, 300),
  ttlMs: fc.constantFrom(undefined, SHORT_MS, LONG_MS),
});
const query = fc.record(
  {
    start: fc.nat(KEYS / 4),
    end: fc.integer({ min: KEYS / 4 + 1, max: KEYS }),
    limit: fc.oneof(fc.constantFrom(1, 1_000, 1_001), fc.integer({ min: 1, max: KEYS })),
    reverse: fc.boolean(),
    keysOnly: fc.boolean(),
  },
  { requiredKeys: ["reverse", "keysOnly"] },
);
const world = fc.tuple(
  fc.uniqueArray(position, { minLength: 2, maxLength: 2 }),
  fc.array(write, { minLength: 6, maxLength: 6 }),
  fc.array(query, { minLength: 8, maxLength: 8 }),
);

export const PAGE_SCENARIOS: Scenarios = {
  async "lists the rows that single reads give, through splits, limits, reverse scans and expiry"(scene) {
    const { client, kv, prefix } = scene;
    const nameOf = (at: number): string => prefix + String(10_000 + at);
    const names = Array.from({ length: KEYS }, (_, at) => nameOf(at) + "\u0000\u00ff".slice(at % 3));
    const keys = names.map((name) => Buffer.from(name, "latin1"));
    const property = fc.property(world, async ([[before = 0, during = 0], writes, queries]) => {
      await setBoundary(kv.admin, nameOf(before), true);
      await kv.putAll(keys.map((key) => ({ key, value: key })));
      for (const { from, step, bytes, ttlMs } of writes) {
        const transaction = kv.atomic();
        for (const key of keys.filter((_, at) => at >= from && at % step === 0).slice(0, 100))
          transaction.put(key, Buffer.alloc(bytes, key), { ttlMs });
        await transaction.commit();
      }
      const plain = await eventually("the short TTLs have ended", async () => {
        const found = await Promise.all(keys.map((key) => kv.getEntry(key)));
        return found.every((entry) => (entry?.ttlMs ?? Infinity) > SHORT_MS) && found;
      });
      const split = setBoundary(kv.admin, nameOf(during), true);
      for (const { start, end, ...options } of queries) {
        const within = names.flatMap((key, at): Entry[] => {
          const entry = plain[at];
          if (entry === undefined || at < (start ?? 0) || at >= (end ?? KEYS)) return [];
          const value = options.keysOnly ? "" : entry.value.toString("latin1");
          return [{ key, value, version: entry.version, hasTtl: entry.ttlMs !== undefined }];
        });
        const bounds = { start: start === undefined ? "" : nameOf(start), end: end === undefined ? "" : nameOf(end) };
        const listed = await client.call("list", { prefix, ...bounds, ...options });
        assert.deepEqual(listed, (options.reverse ? within.reverse() : within).slice(0, options.limit));
      }
      await split;
    });
    await fc.assert(property, { numRuns: 2, endOnFailure: true });
  },
};
