import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { StreamWindow } from "./stream-window.js";

describe("a native stream's write window", () => {
  function filled({ hasNeighbours = true, weight = 1, queued = 0 } = {}) {
    const [time, openedAtMs] = [new VirtualTime(), [] as number[]];
    const window = new StreamWindow({ hasNeighbours, weight }, time.scheduler, () => openedAtMs.push(time.nowMs));
    let writes = 0;
    for (; !window.isFull && writes < 10_000; writes++) window.onWrite(queued);
    return { time, window, writes, openedAtMs };
  }

  it("grows with the weight and the queue, and has no limit without neighbours", () => {
    const sizes = [{}, { weight: 2 }, { queued: 8_000 }, { hasNeighbours: false }].map((one) => filled(one).writes);
    assert.deepEqual(sizes, [48, 96, 1_000, 10_000]);
  });

  for (const [answered, atMs] of [
    [48, 0],
    [47, 20],
  ] as const)
    it(`opens after ${atMs} ms when ${answered} writes are answered`, async () => {
      const { time, window, openedAtMs } = filled();
      for (let count = 0; count < answered; count++) window.onAnswered();
      await time.advance(100);
      window.onWrite(0);
      assert.deepEqual([openedAtMs, window.isFull], [[atMs], false]);
    });
});
