import assert from "node:assert/strict";
import * as fc from "fast-check";
import { joinAddress, splitAddress } from "./address.js";

describe("host:port", () => {
  it("splits into what was joined", async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.domain(), fc.ipV4(), fc.ipV6()), fc.nat(65_535), (host, port) => {
        assert.deepEqual(splitAddress(joinAddress(host, port)), { host, port });
      }),
    );
  });

  it("has an IPv6 host in one pair of brackets", () => {
    assert.deepEqual([joinAddress("::1", 1), joinAddress("[::1]", 1)], ["[::1]:1", "[::1]:1"]);
  });

  it("has no port unless it ends in one", () => {
    assert.deepEqual(splitAddress("[::1]"), { host: "::1", port: NaN });
    assert.deepEqual(splitAddress("a:"), { host: "a:", port: NaN });
  });
});
