import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { idleCollector } from "./gc-tuning.js";

describe("the idle collector", () => {
  it("collects when the process has grown and is idle, once more five polls later, and then stops @slow", async () => {
    const [look, lookAtLarge] = [idleCollector(Infinity), idleCollector(1 << 20)];
    const idlePolls = (length: number) => Array.from({ length }, () => look(0));
    assert.ok(!idlePolls(10).includes(true), "it has not grown");

    // More than all garbage of other tests, which may go meanwhile. Its pages are never touched.
    const { heapUsed, external } = process.memoryUsage();
    const held = [new ArrayBuffer(heapUsed + external + (32 << 20))];
    const burst = held.map((buffer) => new WeakRef(buffer));
    await nextTurn(); // a WeakRef holds on for the turn that made it
    assert.equal(look(0.5), false, "it is busy");
    assert.equal(lookAtLarge(0), false, "its heap is too large for one pause");
    assert.equal(look(0.05), true);

    held.length = 0;
    assert.deepEqual(idlePolls(5), [false, false, false, false, true]);
    assert.ok(burst.every((buffer) => buffer.deref() === undefined));
    assert.ok(!idlePolls(10).includes(true), "nothing is left");
  });
});
