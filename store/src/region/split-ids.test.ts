import assert from "node:assert/strict";
import { REGION, bytes, get, open, put, refused, settled } from "../testing/test-engine.js";

describe("a split with ids that cannot be", () => {
  for (const [regionId, peerId] of [
    [REGION, 21],
    [0, 21],
    [2 ** 53 - 1, 21],
    [20, 0],
  ] as const) {
    it(`is refused at apply, and all keys stay: region ${regionId}, peer ${peerId}`, async () => {
      const subject = await open();
      await put(subject, "z", "1");
      await refused(settled(subject.env, subject.region.split(bytes("m"), regionId, [peerId])), "OPERATION_REFUSED");
      assert.equal(await get(subject, "z"), "1");
    });
  }
});
