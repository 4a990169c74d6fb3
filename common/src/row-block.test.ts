import assert from "node:assert/strict";
import * as fc from "fast-check";
import { toLatin1 } from "./bytes.js";
import { RheaError } from "./errors.js";
import { decodeRowBlock, encodeRowBlock, type RowChange } from "./row-block.js";

const key = fc.uint8Array().map(toLatin1);
const value = fc.uint8Array({ maxLength: 600, size: "max" }).map((bytes) => Buffer.from(bytes));
const expiry = fc.oneof(fc.constant(Infinity), fc.maxSafeNat());
const row = fc.oneof(
  fc
    .tuple(key, value, expiry)
    .map((parts): RowChange => ({ kind: "put", key: parts[0], value: parts[1], expiresAtMs: parts[2] })),
  key.map((deleted): RowChange => ({ kind: "delete", key: deleted })),
  fc.tuple(key, key).map(([start, end]): RowChange => ({ kind: "deleteRange", start, end })),
);

describe("row blocks", () => {
  it("decode to the rows that were encoded", async () => {
    await fc.assert(
      fc.property(fc.array(row), (rows) => assert.deepEqual([...decodeRowBlock(encodeRowBlock(rows))], rows)),
    );
  });

  it("keep the layout of version 1", () => {
    const stored =
      "01 010100000001000000 6476 020100000000000000 000000000000f03f 64 030100000000000000 73 040100000001000000 6465";
    assert.deepEqual(
      [...decodeRowBlock(Buffer.from(stored.replaceAll(" ", ""), "hex"))],
      [
        { kind: "put", key: "d", value: Buffer.from("v"), expiresAtMs: Infinity },
        { kind: "put", key: "d", value: Buffer.alloc(0), expiresAtMs: 1 },
        { kind: "delete", key: "s" },
        { kind: "deleteRange", start: "d", end: "e" },
      ],
    );
  });

  it("are refused if they end within a row", async () => {
    await fc.assert(
      fc.property(row, fc.nat(), (only, at) => {
        const block = encodeRowBlock([only]);
        assert.throws(() => [...decodeRowBlock(block.subarray(0, 2 + (at % (block.length - 2))))], /is truncated/);
      }),
    );
  });

  it("are refused if they are empty, of a newer version or have an unknown tag", () => {
    const decode = (hex: string) => () => [...decodeRowBlock(Buffer.from(hex, "hex"))];
    assert.throws(decode(""), RheaError);
    assert.throws(decode("02"), { code: "VERSION_UNSUPPORTED" });
    assert.throws(decode("01090000000000000000"), { code: "CORRUPTION", message: /unknown tag 9/ });
  });
});
