import assert from "node:assert/strict";
import { clusterIdFrom, randomClusterId } from "./cluster-id.js";

describe("the id of a new cluster", () => {
  it("is a safe integer that is neither 0 nor 1, whatever the bytes", () => {
    assert.equal(clusterIdFrom(Buffer.alloc(7)), 2);
    assert.equal(clusterIdFrom(Buffer.alloc(7, 0xff)), Number.MAX_SAFE_INTEGER);
    assert.equal(clusterIdFrom(Buffer.from([0, 0, 0, 0, 0, 0, 1])), 2);
  });

  it("uses all bytes", () => {
    const ids = [0, 1, 2, 3, 4, 5, 6].map((at) =>
      randomClusterId({ bytes: (n) => Buffer.alloc(n, 0).fill(9, at, at + 1) }),
    );
    assert.equal(new Set(ids).size, 7);
  });
});
