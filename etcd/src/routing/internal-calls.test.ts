import assert from "node:assert/strict";
import { Rig } from "../testing/test-cluster.js";

describe("renewals that wait on their streams", () => {
  it("leave room for other calls, and give all of it back @slow", async () => {
    const rig = await Rig.start();
    const streams = Array.from({ length: 40 }, () => rig.at(1).begin("LeaseKeepAlive", {}, { readMs: Infinity }));
    await rig.time.advance(100);
    for (const stream of streams) for (let id = 1n; id <= 1_000n; id++) stream.send({ id });
    assert.equal(streams.at(-1)?.status?.message, undefined);
    await rig.at(1).must("Range", { key: "k" });
    streams[0]?.readOn();
    for (const stream of streams) stream.cancel();
    await rig.time.advance(100);
    assert.equal(rig.peer(1).replica.tenant.memory.usedBytes, 0);
  });
});
