import assert from "node:assert/strict";
import { AdmissionController } from "@rhea/common/admission";
import { VirtualTime } from "@rhea/testkit";
import { perform, type Work } from "./work.js";

describe("work", () => {
  it("runs only its `finally` once it is unwanted, and gets a rejection where it was awaited", async () => {
    const time = new VirtualTime();
    const { clock, scheduler } = time;
    const tenant = new AdmissionController({ clock, scheduler, heapLimitBytes: Infinity }).tenant("keyspace", "a");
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
    perform(tenant, work(Promise.resolve()), assert.ifError, { queue: "calls", isWanted: () => isWanted });
    isWanted = false;
    perform(tenant, work(Promise.reject(failure)), (error) => said.push(error), { queue: "calls" });
    await time.settle();
    assert.deepEqual(said, ["finally", "finally", failure]);
  });
});
