import assert from "node:assert/strict";
import * as fc from "fast-check";
import { escapeKey, parseKey, previewOf } from "./key-text.js";

describe("keys as text", () => {
  it("round-trips any bytes through a URL @slow", async () => {
    const texts = fc.oneof(fc.string({ unit: "binary" }), fc.string({ unit: fc.constantFrom("\\", "x", "4", "\x85") }));
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array(),
          texts.map((text) => Buffer.from(text)),
        ),
        (key) => {
          const query = new URLSearchParams({ key: escapeKey(key) }).toString();
          assert.deepEqual(parseKey(new URLSearchParams(query).get("key")!), Buffer.from(key));
        },
      ),
    );
  });

  it("keeps letters and escapes invisible characters", () => {
    assert.equal(escapeKey(Buffer.from("é\n\u202e")), "é\\x0a\\xe2\\x80\\xae");
  });

  it("keeps the letters of a bound that ends within a character", () => {
    assert.equal(escapeKey(Buffer.from("日本").subarray(0, 5)), "日\\xe6\\x9c");
  });

  it("cuts a preview between characters, and marks the cut", () => {
    const previews = [Buffer.from("日本"), Buffer.from("日本語"), Buffer.alloc(8, 255)].map((value) =>
      previewOf(value, 7),
    );
    assert.deepEqual(previews, ["日本", "日本…", `${"\\xff".repeat(7)}…`]);
  });

  it("rejects an incomplete or unknown escape", () => {
    for (const text of ["a\\", "\\x4", "\\n"]) assert.throws(() => parseKey(text), { code: "INVALID_ARGUMENT" });
  });
});
