import assert from "node:assert/strict";
import { LoadShedder } from "./load-shedder.js";

describe("the load shedder", () => {
  let nowMs: number;
  let shedder: LoadShedder;
  beforeEach(() => {
    nowMs = 0;
    shedder = new LoadShedder({ monotonicMs: () => nowMs, wallMs: () => nowMs }, { rejected: 0 });
  });

  const admitted = (count: number, isWrite = true) =>
    Array.from({ length: count }).filter(() => shedder.tryBeginCall(isWrite)).length;

  function observe(delayMs: number, forMs: number): void {
    for (const endMs = nowMs + forMs; nowMs < endMs; nowMs += 250) shedder.observe(delayMs);
  }

  it("tolerates a short queue, a burst and separate pauses", () => {
    observe(300, 10_000);
    observe(900, 750);
    observe(0, 1_500);
    observe(5_000, 250);
    assert.equal(admitted(10_000), 10_000);
  });

  it("keeps a server busy at twice its capacity with a short queue, and recovers", () => {
    const queue: number[] = [];
    let idleMs = 0;
    const run = (callsPerMs: number, forMs: number) => {
      for (const endMs = nowMs + forMs; nowMs < endMs; nowMs++) {
        for (let left = admitted(callsPerMs); left > 0; left--) queue.push(nowMs);
        if (queue.shift() === undefined) idleMs++;
        else shedder.endCall(true, true);
        if (nowMs % 250 === 0) shedder.observe(nowMs - (queue[0] ?? nowMs));
      }
    };
    run(2, 20_000);
    assert.deepEqual([idleMs, Math.round(queue.length / 100)], [0, 5]);
    run(0, 3_000);
    assert.equal(admitted(10_000), 10_000);
  });

  it("lets a fixed number of workers queue", () => {
    admitted(300);
    observe(2_000, 10_000);
    shedder.endCall(true, true);
    assert.equal(admitted(1), 1);
  });

  it("ends an overload although short delays go on", () => {
    observe(4_000, 1_500);
    observe(50, 2_000);
    assert.equal(admitted(30), 30);
  });

  it("admits the update that follows a served read", () => {
    admitted(10, false);
    observe(4_000, 1_500);
    assert.equal(admitted(5), 0);
    shedder.endCall(false, true);
    assert.deepEqual([admitted(5, false), admitted(5), shedder.rejected], [0, 1, 14]);
  });

  it("tells frequent rejections from occasional ones", () => {
    admitted(1);
    observe(4_000, 1_500);
    const isFrequent = (count: number) => (admitted(count), shedder.isRejectingOften);
    assert.deepEqual([isFrequent(10), isFrequent(1)], [false, true]);
    nowMs += 500;
    assert.equal(isFrequent(1), false);
  });
});
