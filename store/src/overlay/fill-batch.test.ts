import assert from "node:assert/strict";
import { fillBatch } from "./fill-batch.js";
import { MapLayer } from "./layer.js";

type Write = [key: string, value: string | undefined];

function layerOf(writes: readonly Write[]): MapLayer {
  const layer = new MapLayer();
  for (const [key, value] of writes) layer.put(key, value === undefined ? undefined : Buffer.from(value));
  return layer;
}

/** Returns the writes of each slice. */
async function slicesOf(layers: MapLayer[], rows: number, onPause?: () => void, records = new Map()) {
  const slices: Write[][] = [[]];
  const add = (key: string, value?: Uint8Array) => void slices.at(-1)!.push([key, value?.toString()]);
  const pause = async () => {
    slices.push([]);
    onPause?.();
  };
  await fillBatch({ put: add, delete: add }, layers, records, { rows: () => rows, pause });
  return slices;
}

/** 0 to 999 out of order, after a byte that sorts differently as a signed one. */
const KEYS = Array.from({ length: 1_000 }, (_, i) => `${i % 2 === 0 ? "\x7f" : "\xe0"}${(i * 617) % 1_000}`);
const SORTED = KEYS.toSorted((a, b) => Buffer.from(a, "latin1").compare(Buffer.from(b, "latin1")));

describe("filling an engine batch", () => {
  it("adds each layer in key order, older layers first and records last", async () => {
    const older = layerOf([
      ["b", "1"],
      ["a", "1"],
    ]);
    const newer = layerOf([
      ["c", "2"],
      ["a", undefined],
    ]);
    const slices = await slicesOf([older, newer], 100, undefined, new Map([["b", () => Buffer.from("3")]]));
    assert.deepEqual(
      slices.map((slice) => slice.join(" ")),
      ["a,1 b,1 a, c,2 b,3"],
    );
  });

  it("sorts and copies a large layer in slices", async () => {
    const slices = await slicesOf([layerOf(KEYS.map((key) => [key, ""]))], 100);
    assert.deepEqual(
      slices.map(({ length }) => length),
      [0, 0, 0, 0, ...Array.from({ length: 10 }, () => 100)],
    );
    assert.deepEqual(
      slices.flat().map(([key]) => key),
      SORTED,
    );
  });

  it("gives a large value a slice of its own", async () => {
    const slices = await slicesOf([layerOf(["a", "b", "c"].map((key) => [key, "v".repeat(60 << 10)]))], 100);
    assert.deepEqual(
      slices.map(({ length }) => length),
      [1, 1, 1],
    );
  });

  it("lets a scan read the layer while it is half sorted", async () => {
    const layer = layerOf(KEYS.map((key) => [key, key]));
    const scans: string[][] = [];
    const slices = await slicesOf([layer], 100, () => scans.push(KEYS.map((_, at) => layer.keyAt(at))));
    assert.deepEqual(scans[0], SORTED);
    assert.deepEqual(
      slices.flat(),
      SORTED.map((key) => [key, key]),
    );
  });
});
