import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { Ticks } from "./ticks.js";

describe("raft ticks", () => {
  let time: VirtualTime;
  let ticks: Ticks;
  let count: number;
  beforeEach(() => {
    time = new VirtualTime();
    ticks = new Ticks({ clock: time.clock, scheduler: time.scheduler, tickMs: 100, onTick: () => count++ });
    ticks.start();
  });

  async function ticksIn(ms: number): Promise<number> {
    count = 0;
    await time.advance(ms);
    return count;
  }

  async function pause(times: number): Promise<void> {
    for (let left = times; left > 0; left--) {
      time.stall(1_000);
      await time.advance(1);
    }
  }

  it("keep their interval after one pause", async () => {
    await pause(1);
    assert.equal(await ticksIn(1_000), 10);
  });

  it("slow down while they keep coming late, and recover", async () => {
    await pause(20);
    assert.equal(await ticksIn(1_000), 5);
    await time.advance(5_000);
    assert.equal(await ticksIn(1_000), 10);
  });

  it("are overdue within a doubled interval, so that no lease outlasts its time", async () => {
    await pause(5);
    assert.deepEqual([await ticksIn(120), ticks.isOverdue(time.clock.monotonicMs())], [0, true]);
  });
});
