import assert from "node:assert/strict";
import { FEATURE_LEVEL } from "@rhea/proto";
import { REGION, openAtLevel } from "../testing/test-engine.js";
import { warmUp } from "./warm-up.js";

describe("warming up", () => {
  it("waits to lead a region, applies the given number of entries, and changes no data", async () => {
    const { engine, env, raft, internal } = await openAtLevel(FEATURE_LEVEL);
    raft.setLeader(REGION, false);
    const done = warmUp(engine, env.scheduler, 20);
    await env.time.advance(3_000);
    assert.equal(engine.counters.entriesApplied, 0);
    raft.setLeader(REGION, true);
    await env.time.finish(done);
    assert.deepEqual([engine.counters.entriesApplied, internal.revision], [20, 0]);
  });
});
