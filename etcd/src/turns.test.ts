import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { Turns, type LaneName } from "./turns.js";
import type { Work } from "./work.js";

const STEP_MS = 0.1;

describe("turns", () => {
  let time: VirtualTime;
  let turns: Turns;
  beforeEach(() => {
    time = new VirtualTime();
    turns = new Turns({ clock: time.clock, scheduler: time.scheduler, heapLimitBytes: Infinity });
  });

  /** Works for ever. Gives a way to learn its part of the next two seconds. */
  function heavy(name: string, lane?: LaneName): () => Promise<number> {
    let steps = 0;
    turns.shareOf(name).run(() => (time.stall(STEP_MS), ++steps > 0), lane);
    return async () => {
      const [before, beganMs] = [steps, time.nowMs];
      await time.advance(2_000);
      return ((steps - before) * STEP_MS) / (time.nowMs - beganMs);
    };
  }

  it("give a heavy keyspace all of the time while it is alone", async () => {
    assert.ok((await heavy("a")()) > 0.99);
  });

  it("share a keyspace's time among its jobs, however short their steps are", async () => {
    const part = heavy("a");
    turns.shareOf("a").run(() => (time.stall(STEP_MS / 20), true));
    assert.ok((await part()) < 0.7);
  });

  it("give each lane the same time, however many jobs it has and however long it had none", async () => {
    const part = heavy("a");
    await part();
    for (let jobs = 0; jobs < 100; jobs++) turns.shareOf("a").run(() => (time.stall(STEP_MS), true), "bulk");
    assert.ok(Math.abs((await part()) - 0.5) < 0.05);
  });

  it("give two heavy keyspaces half each", async () => {
    const part = heavy("a");
    await part();
    heavy("b");
    await part();
    assert.ok(Math.abs((await part()) - 0.5) < 0.05);
  });

  it("let a heavy keyspace rest beside a light one, which waits for a short slice at most, and only while that is there", async () => {
    const [part, light, waits] = [heavy("a"), turns.shareOf("b"), [] as number[]];
    for (let afterMs = 0; afterMs < 4_000; afterMs += 7) {
      const dueMs = time.nowMs + afterMs;
      time.plan(afterMs, () => light.run(() => (waits.push(time.nowMs - dueMs), time.stall(STEP_MS), false)));
    }
    await part();
    assert.ok(Math.abs((await part()) - 0.1) < 0.02);
    assert.ok(Math.max(...waits.slice(5)) < 1);
    await part();
    assert.ok((await part()) > 0.99);
  });

  it("give keyspaces a third of the time where other work makes each turn long", async () => {
    const other = (): void => {
      time.stall(30);
      time.scheduler.nextTurn(other);
    };
    const [part] = [heavy("a"), heavy("b")];
    other();
    await part();
    assert.ok(Math.abs((await part()) - 1 / 6) < 0.02);
  });

  for (const [what, cpuMs, preemptions, rests] of [
    ["has worked", 100, 1, true],
    ["has waited for the disk", 0, 0, true],
    ["was stopped by the kernel", 0.5, 1, false],
  ] as const)
    it(`${rests ? "rest" : "do not rest"} a keyspace after a long step in which it ${what}`, () => {
      let usage = { cpuMs: 500, preemptions: 7 };
      turns = new Turns({ ...turns.means, clock: { ...time.clock, usage: () => usage } });
      turns.shareOf("b").run(() => false);
      turns.shareOf("a").run(() => {
        time.stall(100);
        usage = { cpuMs: 500 + cpuMs, preemptions: 7 + preemptions };
        return false;
      });
      assert.equal(turns.shareOf("a").isHeldBack, rests);
    });

  it("let nobody rest on a store that stops", async () => {
    const [part, light] = [heavy("a"), turns.shareOf("b")];
    for (let afterMs = 0; afterMs < 2_000; afterMs += 7) time.plan(afterMs, () => light.run(() => false));
    turns.isLeaving = true;
    assert.ok((await part()) > 0.9);
  });

  it("let a keyspace replay during its rests, and do nothing else in them", async () => {
    const [replay, calls, light] = [heavy("a", "replay"), heavy("a"), turns.shareOf("b")];
    for (let afterMs = 0; afterMs < 6_000; afterMs += 7) time.plan(afterMs, () => light.run(() => false));
    assert.ok((await replay()) > 0.85);
    const part = await calls();
    assert.ok(part > 0.03 && part < 0.12, String(part));
  });

  it("keep the other lanes equal while a keyspace replays", async () => {
    const [, bulk, light] = [heavy("a", "replay"), heavy("a", "bulk"), turns.shareOf("b")];
    turns.shareOf("a").run(() => (time.stall(5 * STEP_MS), true));
    for (let afterMs = 0; afterMs < 4_000; afterMs += 7) time.plan(afterMs, () => light.run(() => false));
    await bulk();
    assert.ok((await bulk()) > 0.02);
  });

  it("run only the `finally` of work that is no longer wanted, and tell of a rejection where it was awaited", async () => {
    const said: unknown[] = [];
    function* work(awaited: Promise<void>): Work<void> {
      try {
        yield awaited;
        said.push("went on");
      } finally {
        said.push("finally");
      }
    }
    let isWanted = true;
    const failure = new Error("failed");
    turns.shareOf("a").perform(work(Promise.resolve()), assert.ifError, { isWanted: () => isWanted });
    isWanted = false;
    turns.shareOf("a").perform(work(Promise.reject(failure)), (error) => said.push(error));
    await time.settle();
    assert.deepEqual(said, ["finally", "finally", failure]);
  });
});
