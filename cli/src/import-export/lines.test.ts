import assert from "node:assert/strict";
import { Readable } from "node:stream";
import * as fc from "fast-check";
import { readLines } from "./lines.js";

async function linesOf(bytes: Buffer, chunkBytes: number, maxBytes?: number): Promise<string[]> {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) chunks.push(bytes.subarray(at, at + chunkBytes));
  const all: string[] = [];
  for await (const lines of readLines(Readable.from(chunks), "input", maxBytes))
    all.push(...lines.map((line) => (typeof line === "string" ? line : line.message)));
  return all;
}

describe("the lines of an import", () => {
  it("are the same for every encoding, line end and chunk size", async () => {
    const lines = fc.array(fc.string({ unit: fc.constantFrom("a", "é", "😀", "\u2028", "\u0085", "\u0d0a") }), {
      minLength: 1,
    });
    const encoders = fc.constantFrom<(text: string) => Buffer>(
      (text) => Buffer.from(text),
      (text) => Buffer.from(`\ufeff${text}`),
      (text) => Buffer.from(`\ufeff${text}`, "utf16le"),
      (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
    );
    await fc.assert(
      fc.property(
        lines,
        encoders,
        fc.constantFrom("\n", "\r\n", "\r"),
        fc.integer({ min: 2, max: 20 }),
        async (expected, encode, end, size) => {
          assert.deepEqual(await linesOf(encode(expected.map((line) => line + end).join("")), size), expected);
        },
      ),
    );
  });

  it("continue after one that is too long or in Latin-1", async () => {
    const lines = await linesOf(Buffer.from(`${"x".repeat(50)}\ncaf\xe9\n\xef\xbb\xbfend`, "latin1"), 4, 10);
    assert.match(lines.join("|"), /^it is longer than 10 B[^|]*\|it is not UTF-8[^|]*\|end$/);
  });
});
