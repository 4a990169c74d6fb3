import assert from "node:assert/strict";
import { crc32 as zlibCrc32 } from "node:zlib";
import * as fc from "fast-check";
import { toLatin1 } from "./bytes.js";
import { crc32, crc32OfLatin1 } from "./crc32.js";

describe("CRC-32", () => {
  it("is zlib's for every length around its strides and its limit, wherever the range begins", () => {
    const bytes = Buffer.from(Array.from({ length: 1024 }, (_, i) => (i * 7919) >>> 3));
    for (let length = 0; length <= 600; length++) {
      const start = length % 19;
      const range = bytes.subarray(start, start + length);
      assert.equal(crc32(bytes, 77, start, start + length), zlibCrc32(range, 77), `length ${length}`);
    }
  });

  it("is zlib's for any bytes and any seed, and for a string that stands for them", async () => {
    const seed = fc.integer({ min: 0, max: 2 ** 32 - 1 });
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), seed, (bytes, from) => {
        assert.equal(crc32(bytes, from), zlibCrc32(bytes, from));
        assert.equal(crc32OfLatin1(toLatin1(bytes)), zlibCrc32(bytes));
      }),
    );
  });
});
