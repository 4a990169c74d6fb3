import assert from "node:assert/strict";
import { RheaError, deferred, type Deferred } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { QueryQueue } from "./query-queue.js";

describe("the queries to one store", () => {
  it("run four at a time, and those that wait fail with the first failure", async () => {
    const [queue, sent] = [new QueryQueue(), [] as Deferred[]];
    const run = (length: number) =>
      Promise.allSettled(Array.from({ length }, () => queue.run(() => (sent[sent.length] = deferred()).promise)));
    const results = run(100);
    assert.equal(sent.length, 4);
    sent[0]!.resolve();
    await new VirtualTime().settle();
    assert.equal(sent.length, 5);
    sent[1]!.reject(new RheaError("DEADLINE_EXCEEDED", "timed out"));
    for (const query of sent) query.resolve();
    assert.equal((await results).filter(({ status }) => status === "rejected").length, 96);
    void run(100);
    assert.equal(sent.length, 5 + 4);
  });
});
