import assert from "node:assert/strict";
import { deferred, type Deferred } from "./deferred.js";
import { RheaError } from "./errors.js";
import { TaskQueue } from "./task-queue.js";

async function settle(): Promise<void> {
  for (let i = 0; i < 10; i++) await Promise.resolve();
}

describe("a task queue", () => {
  it("runs one task at a time, in order, and goes on after a failure", async () => {
    const [queue, first, started] = [new TaskQueue(), deferred(), [] as string[]];
    const failed = queue.run(() => (started.push("a"), first.promise));
    const later = ["b", "c"].map((name) => queue.run(() => started.push(name)));
    assert.deepEqual([started, queue.isIdle], [[], false]);
    await settle();
    assert.deepEqual(started, ["a"]);
    first.reject(new RheaError("UNAVAILABLE", "down"));
    await assert.rejects(failed, /down/);
    assert.deepEqual([await Promise.all(later), queue.isIdle], [[2, 3], true]);
  });

  it("rejects the waiting tasks at the first failure if it fails fast, and keeps its concurrency", async () => {
    const [queue, sent] = [new TaskQueue({ concurrency: 4, failsFast: true }), [] as Deferred[]];
    const run = (length: number) =>
      Promise.allSettled(Array.from({ length }, () => queue.run(() => (sent[sent.length] = deferred()).promise)));
    const results = run(100);
    await settle();
    assert.equal(sent.length, 4);
    sent[0]!.resolve();
    await settle();
    assert.equal(sent.length, 5);
    sent[1]!.reject(new RheaError("DEADLINE_EXCEEDED", "timed out"));
    for (const task of sent) task.resolve();
    assert.equal((await results).filter(({ status }) => status === "rejected").length, 96);
    void run(100);
    await settle();
    assert.equal(sent.length, 5 + 4);
  });
});
