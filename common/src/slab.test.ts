import assert from "node:assert/strict";
import * as fc from "fast-check";
import { SLAB_BYTES, retainedCopy } from "./slab.js";

describe("a retained copy", () => {
  it("keeps its bytes through later copies, and pins at most one small slab", async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(fc.nat(100), fc.nat(5 * SLAB_BYTES))), (lengths) => {
        const originals = lengths.map((length, at) => Buffer.allocUnsafe(length).fill(at + 1));
        const copies = originals.map(retainedCopy);
        for (const original of originals) original.fill(0);
        for (const [at, copy] of copies.entries()) {
          assert.deepEqual(copy, Buffer.alloc(lengths[at]!, at + 1));
          assert.ok(copy.buffer.byteLength <= Math.max(SLAB_BYTES, copy.length));
        }
      }),
    );
  });
});
