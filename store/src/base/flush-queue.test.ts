import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { FlushQueue } from "./flush-queue.js";

describe("the flush queue", () => {
  it("runs a task that a resolved promise schedules in the same event-loop iteration, and only once", async () => {
    const time = new VirtualTime();
    const queue = new FlushQueue(time.scheduler);
    let flushes = 0;
    void Promise.resolve().then(() => queue.schedule({ flush: () => flushes++ }));
    queue.runWithContinuations();
    await Promise.resolve();
    assert.equal(flushes, 1);
    await time.advance(1);
    assert.equal(flushes, 1);
  });
});
