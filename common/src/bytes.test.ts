import assert from "node:assert/strict";
import * as fc from "fast-check";
import { prefixedLatin1, toLatin1 } from "./bytes.js";

describe("bytes as Latin-1", () => {
  it("are what Node makes of them, short or long, with or without a prefix", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80, size: "max" }), fc.constantFrom("", "d", "L\xff"), (bytes, prefix) => {
        const expected = Buffer.from(bytes).toString("latin1");
        assert.deepEqual([toLatin1(bytes), prefixedLatin1(prefix, bytes)], [expected, prefix + expected]);
      }),
    );
  });
});
