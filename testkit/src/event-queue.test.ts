import assert from "node:assert/strict";
import { EventQueue } from "./event-queue.js";
import { createRandom } from "./random.js";

describe("event queue", () => {
  it("runs by time, then by order of planning, and settles promises after each event", async () => {
    const queue = new EventQueue();
    const seen: string[] = [];
    queue.plan(5, () => seen.push("c"));
    queue.plan(1, () => {
      seen.push("a");
      void Promise.resolve().then(() => seen.push("a'"));
    });
    queue.plan(1, () => seen.push("b"));
    queue.plan(1, () => seen.push("never")).cancel();
    await queue.runUntil(10);
    assert.deepEqual(seen, ["a", "a'", "b", "c"]);
    assert.equal(queue.nowMs, 10);
  });

  it("keeps order in a heap of random times", async () => {
    const random = createRandom(7);
    const queue = new EventQueue();
    const seen: number[] = [];
    const times = Array.from({ length: 500 }, () => random.int(100));
    for (const time of times) queue.plan(time, () => seen.push(time));
    await queue.runUntil(1000);
    assert.deepEqual(
      seen,
      times.toSorted((a, b) => a - b),
    );
  });
});
