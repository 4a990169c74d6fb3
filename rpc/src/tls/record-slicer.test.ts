import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RecordSlicer } from "./record-slicer.js";

describe("slices for TLS", () => {
  it("end after 16 records or 16 KiB, wherever the chunks do @slow", async () => {
    const length = fc.oneof({ weight: 30, arbitrary: fc.nat(300) }, fc.nat(17_000));
    await fc.assert(
      fc.property(fc.array(length, { minLength: 100 }), fc.integer({ min: 1, max: 40_000 }), (lengths, chunkBytes) => {
        const bytes = Buffer.concat(
          lengths.flatMap((one) => [Buffer.of(23, 3, 3, one >> 8, one), Buffer.alloc(one, 255)]),
        );
        let sum = 0;
        const [ends, slicer] = [lengths.map((one) => (sum += 5 + one)), new RecordSlicer()];
        for (let at = 0; at < bytes.length;) {
          const start = at - (at % chunkBytes);
          const due = Math.min(ends.filter((end) => end > at)[15] ?? sum, at + 16_384, start + chunkBytes);
          at += slicer.next(bytes.subarray(start, start + chunkBytes), at - start).length;
          assert.equal(at, due);
        }
      }),
      { numRuns: 30 },
    );
  });
});
