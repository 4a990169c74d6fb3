import assert from "node:assert/strict";
import { RheaError, type RpcStream } from "@rhea/common";
import { PdMethods, type TimestampsRequest, type TimestampsResponseInit } from "@rhea/proto";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { createClient } from "../client.js";
import { timestampOf, timestampParts } from "./timestamp.js";

/** A client, and a PD whose answers the test gives. */
async function start(options: { pd?: string[]; stores?: string[] } = { pd: ["pd:1"] }) {
  const time = new VirtualTime();
  const net = new TestNet(time, 0);
  const asked: { count: number; stream: RpcStream<TimestampsRequest, TimestampsResponseInit> }[] = [];
  const server = net.of("pd").createServer();
  server.stream(PdMethods.Timestamps, (stream) =>
    stream.listen({ onMessage: ({ count }) => asked.push({ count, stream }), onClose: () => undefined }),
  );
  await server.listen("pd:1");
  const env = { net: net.of("client"), clock: time.clock, scheduler: time.scheduler, rng: createRandom(1) };
  const response = async (request: number, physicalMs: number): Promise<void> => {
    await time.advance(400);
    asked[request]?.stream.send({ physicalMs });
    await time.advance(1);
  };
  const counts = () => asked.map(({ count }) => count);
  return { time, asked, response, counts, kv: createClient({ ...options, clusterId: 1 }, env) };
}

describe("timestamps in the client", () => {
  it("go in one request per event-loop iteration, and come back in the order of the calls", async () => {
    const { kv, response, counts } = await start();
    const all = Promise.all([kv.getTimestamp(), kv.getTimestamps(10), kv.getTimestamp()]);
    await response(0, 7);
    assert.deepEqual(await all, [timestampOf(7), timestampOf(7, 1), timestampOf(7, 11)]);
    assert.deepEqual(counts(), [12]);
  });

  it("never come from a request that was sent before the call", async () => {
    const { kv, time, response, counts } = await start();
    const calls = [kv.getTimestamp()];
    for (const options of [undefined, { timeoutMs: 5_000 }]) {
      await time.advance(10);
      calls.push(kv.getTimestamp(options));
    }
    await response(0, 7);
    await response(1, 9);
    assert.deepEqual(await Promise.all(calls), [timestampOf(7), timestampOf(9), timestampOf(9, 1)]);
    assert.deepEqual(counts(), [1, 2]);
  });

  it("are divided into requests that PD takes", async () => {
    const { kv, response, counts } = await start();
    const all = Promise.all([kv.getTimestamps(65_536), kv.getTimestamp()]);
    await response(0, 7);
    await response(1, 8);
    await all;
    assert.deepEqual(counts(), [65_536, 1]);
    for (const count of [0, 1.5, 65_537]) await assert.rejects(kv.getTimestamps(count), { code: "INVALID_ARGUMENT" });
  });

  it("never go back, even if PD does", async () => {
    const { kv, response } = await start();
    await Promise.all([kv.getTimestamps(2), response(0, 7)]);
    const next = kv.getTimestamp();
    await response(1, 7);
    await response(2, 8);
    assert.equal(await next, timestampOf(8));
  });

  it("are asked for on a new stream when an answer takes too long", async () => {
    const { kv, time, response } = await start();
    const call = kv.getTimestamp();
    await time.advance(3_100);
    await response(0, 7);
    await response(1, 8);
    assert.equal(await call, timestampOf(8));
  });

  it("fail one by one at their deadline or signal, and all together at close", async () => {
    const { kv, time, asked } = await start();
    const stop = new AbortController();
    const failed = [
      assert.rejects(kv.getTimestamp({ timeoutMs: 500 }), { code: "DEADLINE_EXCEEDED", message: /500 ms.*no room/ }),
      assert.rejects(kv.getTimestamp({ signal: stop.signal }), { code: "CANCELLED" }),
      assert.rejects(kv.getTimestamp(), { code: "SHUTTING_DOWN" }),
    ];
    await time.advance(10);
    asked[0]?.stream.close(new RheaError("SERVER_BUSY", "no room"));
    await time.advance(600);
    stop.abort();
    await kv.close();
    await Promise.all(failed);
    await assert.rejects(kv.getTimestamp(), { code: "SHUTTING_DOWN" });
  });

  it("are refused without PD", async () => {
    const { kv } = await start({ stores: ["store:1"] });
    await assert.rejects(kv.getTimestamp(), { code: "INVALID_ARGUMENT", message: /getSequence/ });
  });

  it("have a time above a counter of 18 bits", () => {
    assert.equal(timestampOf(1_700_000_000_000, 5), 445_644_800_000_000_005n);
    assert.deepEqual(timestampParts(timestampOf(7, 262_143) + 1n), { physicalMs: 8, logical: 0 });
    for (const wrong of [-1n, 2n ** 64n]) assert.throws(() => timestampParts(wrong), { code: "INVALID_ARGUMENT" });
    assert.throws(() => timestampOf(7, 262_144), { code: "INVALID_ARGUMENT" });
  });
});
