import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import { PinTable, withPin } from "./pins.js";

const BOUNDARIES = ["", "b", "c", "d", "e", "f", "g"];
const range = (from: number, to: number) => ({ startKey: BOUNDARIES[from]!, endKey: BOUNDARIES[to] ?? "" });

describe("pinned ranges", () => {
  it("cover exactly what was pinned and not let go since, in as few pieces as can be", async () => {
    const place = fc.nat(BOUNDARIES.length - 1);
    await fc.assert(
      fc.property(fc.array(fc.tuple(place, place, fc.boolean())), (changes) => {
        const table = new PinTable();
        const cells = BOUNDARIES.map(() => false);
        for (const [a, b, isPinned] of changes) {
          const [from, to] = [Math.min(a, b), Math.max(a, b) + 1];
          table.set(1, withPin(table.of(1), range(from, to), isPinned));
          cells.fill(isPinned, from, to);
        }
        assert.deepEqual(
          cells.map((_, i) => table.has(1, range(i, i + 1))),
          cells,
        );
        assert.equal(table.of(1).length, cells.filter((cell, i) => cell && cells[i - 1] !== true).length);
      }),
    );
  });
});
