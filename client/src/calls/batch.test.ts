import assert from "node:assert/strict";
import { groupBatch, type BatchOperation } from "./batch.js";

describe("a batch", () => {
  it("separates reads from writes and keeps the order on one key", () => {
    const operations: BatchOperation[] = [
      { type: "put", key: "a", value: "1" },
      { type: "put", key: "b", value: "1" },
      { type: "put", key: "a", value: "2" },
      { type: "get", key: "a" },
      { type: "get", key: "a" },
      { type: "delete", key: "a" },
    ];
    assert.deepEqual(
      groupBatch(operations).map((group) => group.length),
      [2, 1, 2, 1],
    );
  });
});
