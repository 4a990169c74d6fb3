import assert from "node:assert/strict";
import { TokenBucket } from "./token-bucket.js";

describe("a token bucket", () => {
  it("starts full, repays its debt, and refills up to its burst", () => {
    const bucket = new TokenBucket({ burst: 10, msPerToken: 100 });
    assert.equal(bucket.take(12, 0), -2);
    assert.deepEqual(
      [200, 250, 60_000].map((nowMs) => bucket.balance(nowMs)),
      [0, 0.5, 10],
    );
    assert.equal(bucket.take(1, 60_000), 9);
  });
});
