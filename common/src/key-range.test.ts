import assert from "node:assert/strict";
import { isInRange } from "./bytes.js";
import { coversRange, intersection, overlaps, prefixEnd, subtractRanges, type KeyRange } from "./key-range.js";

const KEYS = ["", "a", "a\0", "b", "\xff"];
const keysOf = ({ start, end }: KeyRange) => KEYS.filter((key) => isInRange(key, start, end));
const RANGES = KEYS.flatMap((start) => KEYS.map((end) => ({ start, end }))).filter((one) => keysOf(one).length > 0);

describe("key ranges", () => {
  it("overlap, cover, intersect and subtract as their sets of keys do", () => {
    for (const a of RANGES)
      for (const b of RANGES) {
        const shared = keysOf(a).filter((key) => keysOf(b).includes(key));
        assert.deepEqual(keysOf(intersection(a, b)), shared);
        const left = keysOf(a).filter((key) => !shared.includes(key));
        assert.deepEqual(subtractRanges(a, [b]).flatMap(keysOf), left);
        assert.equal(overlaps(a, b), shared.length > 0);
        assert.equal(coversRange(a, b.start, b.end), shared.length === keysOf(b).length);
      }
  });

  it("end a prefix at its last byte below 0xff", () => {
    assert.deepEqual(["ab", "a\xff\xff", "\xff", ""].map(prefixEnd), ["ac", "b", undefined, undefined]);
  });
});
