import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { StreamWindow } from "./stream-window.js";

describe("a native stream's write window", () => {
  function open({ hasNeighbours = true, weight = 1, queued = 0 } = {}) {
    const [time, openedAtMs] = [new VirtualTime(), [] as number[]];
    const window = new StreamWindow({ hasNeighbours, weight }, time, () => openedAtMs.push(time.nowMs));
    let lastId = 0;
    const fill = () => {
      const ids: number[] = [];
      for (; !window.isFull && ids.length < 10_000; ids.push(lastId)) window.onWrite(++lastId, queued);
      return ids;
    };
    const answer = (ids: number[]) => {
      for (const id of ids) window.onAnswered(id);
    };
    return { time, window, fill, answer, openedAtMs };
  }

  it("grows with the weight and the queue, and has no limit without neighbours", () => {
    const sizes = [{}, { weight: 2 }, { queued: 4_000 }, { hasNeighbours: false }].map(
      (one) => open(one).fill().length,
    );
    assert.deepEqual(sizes, [32, 64, 1_000, 10_000]);
  });

  it("counts the calls of a pack, and waits for each once it is unpacked", () => {
    const { window, answer } = open();
    window.onWrite(0, 0, 32);
    window.onUnpacked(0, 32);
    answer(Array.from({ length: 31 }, (_, at) => 1 + at));
    assert.ok(window.isFull);
    answer([32]);
    assert.ok(!window.isFull);
  });

  it("grows on a slow network, but not after one slow batch", async () => {
    const { time, fill, answer } = open();
    const sizes = [];
    for (const roundTripMs of [30, 30, 4, 40, 4]) {
      const ids = fill();
      sizes.push(ids.length);
      await time.advance(roundTripMs);
      answer(ids);
    }
    assert.deepEqual(sizes, [32, 140, 140, 32, 32]);
  });

  it("opens after 50 ms without a response, which then does not count for the next batch", async () => {
    const { time, window, fill, answer, openedAtMs } = open();
    const late = fill();
    await time.advance(100);
    const next = fill();
    answer([...late, ...next.slice(1)]);
    assert.ok(window.isFull);
    answer(next.slice(0, 1));
    assert.deepEqual(openedAtMs, [50, 100]);
  });
});
