import assert from "node:assert/strict";
import * as fc from "fast-check";
import { renderValue } from "./value-text.js";

describe("rendering a value", () => {
  it("indents JSON as JSON.stringify does", async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
        assert.deepEqual(renderValue(Buffer.from(JSON.stringify(value))), {
          format: "json",
          text: JSON.stringify(value, undefined, 2),
        });
      }),
    );
  });

  it("keeps text as text wherever it is cut, and marks the cut", () => {
    const value = Buffer.from("1é日😀");
    const texts = Array.from(
      { length: value.length },
      (_, at) => renderValue(value.subarray(0, at + 1), undefined, true).text,
    );
    assert.deepEqual([...new Set(texts)], ["1…", "1é…", "1é日…", "1é日😀…"]);
  });

  it("falls back to text for invalid JSON, and to hex for binary data", () => {
    assert.deepEqual(renderValue(Buffer.from("{a\n"), "json"), { format: "text", text: "{a\n" });
    assert.match(renderValue(Buffer.of(0, 65, 255)).text, /^0000 {2}00 41 ff +\.A\.$/);
  });
});
