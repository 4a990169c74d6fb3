import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeValue, encodeRange } from "./keys.js";

describe("a string as bytes", () => {
  it("is its UTF-8, also where the low byte of a char looks like ASCII", async () => {
    const unit = fc.constantFrom("a", "\0", "\x7f", "\x80", "\xff", "\u0161", "\u{1f600}");
    await fc.assert(
      fc.property(fc.string({ maxLength: 60, size: "max" }), unit, (ascii, last) => {
        for (const text of [ascii, ascii + last]) assert.deepEqual(encodeValue(text), Buffer.from(text));
      }),
    );
  });
});

describe("a range", () => {
  it("holds exactly the keys that have its prefix and lie within its bounds", async () => {
    const text = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xff"), maxLength: 2 });
    const bytes = (latin1: string) => Buffer.from(latin1, "latin1");
    const property = fc.property(text, text, text, text, (prefix, start, end, key) => {
      const holds = (range: { start: string; end: string }, one: string) =>
        one >= range.start && (range.end === "" || one < range.end);
      const isWanted = (one: string) => one.startsWith(prefix) && holds({ start, end }, one);
      const encode = () => encodeRange({ prefix: bytes(prefix), start: bytes(start), end: bytes(end) });
      if ([prefix, start].some(isWanted)) assert.equal(holds(encode(), key), isWanted(key));
      else assert.throws(encode, { code: "INVALID_ARGUMENT" });
    });
    await fc.assert(property, { numRuns: 1_000 });
  });
});
