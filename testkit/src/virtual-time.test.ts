import assert from "node:assert/strict";
import { VirtualTime } from "./virtual-time.js";

describe("virtual time", () => {
  it("passes until a call has ended, and gives up on one that never does", async () => {
    const time = new VirtualTime();
    await time.finish(new Promise<void>((resolve) => time.scheduler.setTimer(70, resolve)));
    assert.equal(time.clock.monotonicMs(), 70);
    await assert.rejects(time.finish(new Promise(() => undefined)), /not within/);
  });

  it("runs timers late after a stall, and never goes back", async () => {
    const time = new VirtualTime();
    const seen: number[] = [];
    time.scheduler.setTimer(10, () => seen.push(time.nowMs));
    time.stall(50);
    await time.settle();
    assert.deepEqual(seen, [50]);
  });
});
