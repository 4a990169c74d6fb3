import assert from "node:assert/strict";
import { KeySample } from "../../overlay/key-sample.js";
import { RegionSize } from "./region-size.js";

const EMPTY = { approximateSize: 0, approximateKeys: 0, revision: 0 };
const FOUND = { bytes: 100, keys: 5 };
const create = () => new RegionSize(new KeySample({ put: () => undefined }), () => ({ start: "", end: "" }), EMPTY);

describe("a small region's size", () => {
  it("is not taken from a scan that began before the range changed", () => {
    const size = create();
    const take = size.beginScan();
    size.reset({ bytes: 40, keys: 2 }, true);
    assert.deepEqual([take(FOUND), size.keys, size.dueScan], [false, 2, "urgent"]);
  });

  it("is not taken from a scan that began before an empty region split", () => {
    const size = create();
    const take = size.beginScan();
    size.inherit(size, 2);
    assert.deepEqual([take(FOUND), size.keys], [false, 0]);
  });

  it("needs another scan only if a write has overlapped the last", () => {
    const size = create();
    const take = size.beginScan();
    size.onWrite("da", undefined);
    assert.deepEqual([take(FOUND), size.keys, size.dueScan], [true, 5, "routine"]);
    size.beginScan()(FOUND);
    assert.equal(size.dueScan, undefined);
  });
});
