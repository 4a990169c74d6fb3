import assert from "node:assert/strict";
import * as fc from "fast-check";
import { isInRange } from "@rhea/common";
import { ROW_KINDS, engineRange, userKeyOf, versionRowKey } from "./row-kinds.js";

describe("the key of a version's row", () => {
  it("gives its user key back, and lies in exactly the ranges that hold that key", async () => {
    const key = fc.string({ unit: fc.constantFrom("\0", "\x01", "a", "\xff"), maxLength: 4 });
    const holds = fc.property(key, key, key, fc.constantFrom(0, 1, 101), (own, start, end, slot) => {
      const [row, range] = [versionRowKey(own, slot), engineRange(ROW_KINDS.versions.prefix, { start, end })];
      assert.deepEqual([row, range.start, range.end].map(userKeyOf), [own, start, end]);
      assert.equal(isInRange(row, range.start, range.end), isInRange(own, start, end));
    });
    await fc.assert(holds, { numRuns: 2_000 });
  });
});
