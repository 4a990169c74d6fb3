import assert from "node:assert/strict";
import * as fc from "fast-check";
import { overlaps } from "@rhea/common";
import { RangeIndex, type RangeHolder } from "./range-index.js";

const holderOf = (start: string, end: string, regionId = 0): RangeHolder => ({
  regionId,
  descriptor: { regionId, start, end, epoch: { confVer: 1, version: 1 }, peers: [] },
});

describe("the index of ranges", () => {
  it("finds all that overlap a range, also among claims that overlap each other", async () => {
    const bound = fc.constantFrom("", "a", "b", "c", "d", "e", "f");
    const range = fc.tuple(bound, bound).filter(([start, end]) => end === "" || start < end);
    await fc.assert(
      fc.property(fc.array(range), range, (ranges, [start, end]) => {
        const index = new RangeIndex();
        for (const [at, one] of ranges.entries()) index.add(holderOf(...one, at));
        const expected = index.sorted().filter(({ descriptor }) => overlaps(descriptor, { start, end }));
        assert.deepEqual(index.overlapping({ start, end }), expected);
      }),
    );
  });

  it("looks at few of 10,000 for that", () => {
    const index = new RangeIndex();
    const key = (at: number) => String(at).padStart(5, "0");
    let looks = 0;
    for (let at = 0; at < 10_000; at++) {
      const { descriptor } = holderOf(key(at), key(at + 1));
      index.add({
        regionId: at,
        get descriptor() {
          looks++;
          return descriptor;
        },
      });
    }
    index.sorted();
    looks = 0;
    assert.equal(index.overlapping({ start: key(5_000), end: key(5_002) }).length, 2);
    assert.ok(looks < 50, `${looks} looks`);
  });
});
