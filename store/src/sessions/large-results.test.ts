import assert from "node:assert/strict";
import { LargeResults } from "./large-results.js";

describe("the cache of large results", () => {
  it("retains no more than it counts, also of a result in a large slab", () => {
    const results = new LargeResults({ monotonicMs: () => 0, wallMs: () => 0 });
    const command = { clientId: Buffer.from("client"), seq: 1 };
    const result = Buffer.alloc(64 << 10, "result").subarray(0, 2_000);
    results.put(command, 0, result);
    assert.deepEqual(results.get(command, 0), result);
    assert.ok(results.get(command, 0)!.buffer.byteLength <= results.bytes);
  });
});
