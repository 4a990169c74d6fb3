import assert from "node:assert/strict";
import * as fc from "fast-check";
import { inSlices } from "../kv/engine.js";
import { createFakeKv, openOverlay } from "../testing/fake-kv.js";
import { EntryRows } from "./entry-rows.js";

const KEYS = Array.from({ length: 3_000 }, (_, n) => `k\xff${String(n).padStart(4, "0")}`);

/** So many keys in order get values of a length, or are deleted. */
const run = fc.record({ from: fc.nat(2_999), count: fc.nat(900), length: fc.constantFrom(null, 0, 9, 30, 3_000) });

describe("the rows of a keyspace's entry", () => {
  it("are not prefetched until the engine has them, since it may hold older rows under their keys", async () => {
    const kv = createFakeKv();
    const prefetched: string[] = [];
    kv.prefetch = async (keys) => void prefetched.push(...keys);
    const overlay = await openOverlay(kv);
    overlay.put("published", Buffer.of(1));
    const rows = new EntryRows(overlay);
    for (const key of KEYS) rows.put(key, Buffer.of(1));
    await rows.prefetch([...KEYS, "published", "stored"], "normal");
    assert.deepEqual(prefetched, ["stored"]);
    assert.deepEqual(
      [...KEYS, "published", "stored"].filter((key) => !rows.isBuffered(key)),
      ["stored"],
    );
  });

  it("equal a plain map, however many they are, and show only when they are published @slow", async function () {
    this.timeout(60_000);
    const property = fc.property(fc.array(run, { minLength: 6 }), async (runs) => {
      const kv = createFakeKv();
      const overlay = await openOverlay(kv);
      const rows = new EntryRows(overlay);
      const model = new Map<string, Buffer | undefined>();
      for (const { from, count, length } of runs) {
        for (const key of KEYS.slice(from, from + count)) {
          model.set(key, length === null ? undefined : Buffer.alloc(length, `${rows.count} `));
          rows.put(key, model.get(key));
        }
      }
      const rowsOf = (map: Pick<EntryRows, "get">) => KEYS.flatMap((key) => textOf(key, map.get(key)));
      const expected = rowsOf(model);
      assert.deepEqual([rowsOf(rows), rowsOf(overlay)], [expected, []]);

      rows.publish();
      const walked: string[] = [];
      for await (const slice of inSlices(overlay.iterate({ start: "k", end: "l" }), 100))
        walked.push(...slice.flatMap(({ key, value }) => textOf(key, value)));
      assert.deepEqual([rowsOf(overlay), walked], [expected, expected]);

      await overlay.flush();
      assert.deepEqual([rowsOf(kv), overlay.bytes], [expected, 0]);
      assert.ok(overlay.batches <= 1);
    });
    await fc.assert(property, { numRuns: 30 });
  });
});

const textOf = (key: string, value: Buffer | undefined): string[] => (value ? [`${key}=${value.toString()}`] : []);
