import assert from "node:assert/strict";
import { SAMPLE_RANGE } from "../format/keys.js";
import { LARGE_ROW_BYTES } from "../kv/engine.js";
import { createFakeKv, openOverlay } from "../testing/fake-kv.js";
import { KeySample, sampledRanges, totalOf } from "./key-sample.js";

const ALL = sampledRanges({ start: "", end: "" });

describe("the key sample", () => {
  for (const [rows, valueBytes] of [
    [960_000, 14],
    [750_000, 114],
    [24_000, 4_096],
    [96, 1 << 20],
  ] as const) {
    it(`gives the size of a full region of ${rows} rows within a tenth${rows > 100_000 ? " @slow" : ""}`, () => {
      let stored = 0;
      const sample = new KeySample({ put: () => stored++ });
      const value = Buffer.alloc(valueBytes);
      for (let n = 0; n < rows; n++) sample.update(`d${1_000_000 + n}`, value);
      const { bytes, keys } = totalOf(sample.keysIn(ALL));
      for (const ratio of [keys / rows, bytes / (rows * (8 + valueBytes))])
        assert.ok(Math.abs(ratio - 1) < 0.1, `${ratio}`);
      assert.ok(stored < 1_600, `${stored} samples`);
    });
  }

  it("has every row that the engine counts as large", () => {
    const [sample, value] = [new KeySample({ put: () => undefined }), Buffer.alloc(LARGE_ROW_BYTES - 5)];
    for (let n = 1_000; n < 2_000; n++) sample.update(`d${n}`, value);
    assert.equal(sample.keysIn(ALL).length, 1_000);
  });

  it("is loaded without what was deleted or damaged, and names the large rows to the engine", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv);
    const sample = new KeySample(overlay);
    for (const key of ["da", "db", "dc", "dd"]) sample.update(key, Buffer.alloc(200_000));
    assert.deepEqual(sample.update("da", undefined), { bytes: -200_002, keys: -1 });
    sample.clear(sampledRanges({ start: "b", end: "c" }));
    await overlay.flush();
    kv.plant(`${SAMPLE_RANGE.start}dd`, Buffer.from("damaged"));
    const [loaded, large] = [new KeySample(overlay), [] as string[]];
    await loaded.load({ ...kv, noteLargeRow: (key) => void large.push(key) });
    assert.deepEqual([loaded.keysIn(ALL), large], [[{ key: "dc", bytes: 200_002, keys: 1 }], ["dc"]]);
  });
});
