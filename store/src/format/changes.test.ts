import assert from "node:assert/strict";
import { ChangeKind } from "@rhea/proto";
import * as fc from "fast-check";
import { decodeChunk, encodeChunk, positionAt } from "./changes.js";

const bytes = fc.uint8Array().map((array) => Buffer.from(array));
const change = fc.record(
  {
    step: fc.nat(),
    key: fc.string(),
    kind: fc.constant(ChangeKind.CHANGE_PUT),
    value: bytes,
    previous: fc.oneof(bytes, fc.constantFrom("omitted" as const, undefined)),
    transactionId: fc.string(),
    expiryGroup: fc.stringMatching(/^[0-9a-f]{16}$/),
    keptRevision: fc.integer({ min: 1 }),
  },
  { requiredKeys: ["step", "key", "kind", "value", "previous"], noNullPrototype: true },
);

describe("a chunk of changes", () => {
  it("decodes to what was encoded, with and without the optional fields", async () => {
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 4 }), (changes) => {
        const chunk = { from: positionAt(0), to: positionAt(1), changes };
        assert.deepEqual(decodeChunk(encodeChunk(chunk)), chunk);
      }),
    );
  });
});
