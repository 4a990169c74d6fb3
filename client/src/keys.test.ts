import assert from "node:assert/strict";
import fc from "fast-check";
import { encodeValue } from "./keys.js";

describe("a string as bytes", () => {
  it("is its UTF-8, also where the low byte of a char looks like ASCII", () => {
    const unit = fc.constantFrom("a", "\0", "\x7f", "\x80", "\xff", "\u0161", "\u{1f600}");
    fc.assert(
      fc.property(fc.string({ maxLength: 60, size: "max" }), unit, (ascii, last) => {
        for (const text of [ascii, ascii + last]) assert.deepEqual(encodeValue(text), Buffer.from(text));
      }),
    );
  });
});
