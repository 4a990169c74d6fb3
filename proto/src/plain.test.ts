import assert from "node:assert/strict";
import { plain, ScanRegionsResponse } from "./index.js";

describe("a message as a plain object", () => {
  it("keeps the fields that are at their default, also of the messages in it", () => {
    const bytes = ScanRegionsResponse.encode({ health: [{ regionId: 5, hasQuorum: true }] }).finish();
    const [health] = plain(ScanRegionsResponse.decode(bytes)).health;
    assert.deepEqual(
      { ...health },
      {
        regionId: 5,
        downPeerIds: [],
        pendingPeerIds: [],
        approximateSize: 0,
        approximateKeys: 0,
        reportedMsAgo: 0,
        hasQuorum: true,
        fullyReplicated: false,
      },
    );
    assert.match(JSON.stringify({ ...health }), /"fullyReplicated":false/);
  });

  it("leaves bytes as they are", () => {
    const startKey = Buffer.from("a");
    assert.equal(plain({ startKey }).startKey, startKey);
  });
});
