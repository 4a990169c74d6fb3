import assert from "node:assert/strict";
import * as fc from "fast-check";
import { isInRange } from "./bytes.js";
import type { Rng } from "./env.js";
import { RangeTree } from "./range-tree.js";

const key = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xff"), maxLength: 3 });

/** A Lehmer generator, since this package cannot import the test kit. */
function createRandom(seed: number): Rng {
  let state = 1 + seed * 7_654_321;
  return { int: (n) => (state = (state * 48_271) % (2 ** 31 - 1)) % n, bytes: () => assert.fail() };
}

describe("a tree of ranges", () => {
  it("finds exactly those that hold a key, whatever was added and deleted @slow", async () => {
    const step = fc.record({ start: key, end: key, drop: fc.option(fc.nat()), asked: key });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
        const tree = new RangeTree<(typeof steps)[number]>(createRandom(steps.length));
        const all: typeof steps = [];
        for (const one of steps) {
          tree.add(one);
          all.push(one);
          if (one.drop !== null && one.drop % 2 === 0)
            for (const gone of all.splice(one.drop % all.length, 1)) tree.delete(gone);
          const found = tree.holding(one.asked).map((range) => all.indexOf(range));
          const expected = all.flatMap(({ start, end }, at) => (isInRange(one.asked, start, end) ? [at] : []));
          assert.deepEqual(found.sort(), expected.sort());
        }
      }),
    );
  });

  it("stays shallow when the ranges come in order, or in the order of another tree's priorities @slow", () => {
    const other = createRandom(1);
    const inOrder = Array.from({ length: 30_000 }, (_, i) => i);
    for (const starts of [inOrder, inOrder.map(() => other.int(2 ** 30))]) {
      const tree = new RangeTree(createRandom(2));
      for (const start of starts) tree.add({ start: `${2 ** 31 + start}`, end: "" });
      assert.equal(tree.holding("9").length, starts.length);
    }
  });

  it("draws each priority anew, so that no caller can foresee it", () => {
    let drawn = 0;
    const tree = new RangeTree({ int: () => drawn++, bytes: () => assert.fail() });
    for (const start of ["a", "b", "c"]) tree.add({ start, end: "" });
    assert.equal(drawn, 3);
  });
});
