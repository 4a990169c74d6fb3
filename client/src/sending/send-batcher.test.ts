import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { SendBatcher } from "./send-batcher.js";

type Store = readonly [queued: number, inflight: number, latencyMs: number];

function start(stores: readonly Store[], isUrgent = false) {
  const time = new VirtualTime();
  const beganMs = time.nowMs;
  const sentAtMs: number[] = [];
  const connections = stores.map(([queuedCount, inflightCount, averageLatencyMs]) => ({
    queuedCount,
    inflightCount,
    averageLatencyMs,
    lastReceivedMs: time.clock.monotonicMs() - averageLatencyMs,
    sendQueued: () => void sentAtMs.push(time.nowMs - beganMs),
  }));
  const batcher = new SendBatcher(time, () => connections);
  for (const connection of connections) if (connection.queuedCount > 0) batcher.schedule(connection, isUrgent);
  return { time, batcher, connections, sentAtMs };
}

describe("a client's next batch", () => {
  const [queuing, answering] = [[50, 0, 10] as const, [0, 100, 10] as const];

  for (const [what, one, other, expected] of [
    ["leaves at once under light load", [1, 30, 10], [0, 30, 10], [0]],
    ["leaves at once if one store is in use", [10, 200, 10], [0, 0, 10], [0]],
    ["leaves at once when it is full", [512, 0, 10], [0, 5_000, 10], [0]],
    ["does not wait for a stalled store", [1, 0, 2], [0, 200, 900], [0]],
    ["waits for a distant store no longer than a near one takes", [1, 0, 2], [0, 200, 90], [2]],
    ["waits 20 ms at most, and goes to all stores together", [9, 99, 80], [9, 99, 80], [20, 20]],
  ] as const) {
    it(what, async () => {
      const { time, sentAtMs } = start([one, other]);
      await time.advance(100);
      assert.deepEqual(sentAtMs, expected);
    });
  }

  it("leaves as soon as most responses have arrived", async () => {
    const { time, batcher, connections, sentAtMs } = start([queuing, answering]);
    for (const inflightCount of [60, 5]) {
      await time.advance(3);
      connections[1]!.inflightCount = inflightCount;
      batcher.recheck();
    }
    await time.advance(100);
    assert.deepEqual(sentAtMs, [6]);
  });

  it("does not delay a lock renewal, and waits again after it", async () => {
    const { time, batcher, connections, sentAtMs } = start([queuing, answering], true);
    await time.advance(1);
    batcher.schedule(connections[0]!);
    await time.advance(100);
    assert.deepEqual(sentAtMs, [0, 11]);
  });
});
