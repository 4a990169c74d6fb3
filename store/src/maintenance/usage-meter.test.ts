import assert from "node:assert/strict";
import { FEATURE_LEVEL } from "@rhea/proto";
import { openAtLevel, put } from "../testing/test-engine.js";

describe("the usage meter", () => {
  it("counts many prefixes with one batch of the engine, while other keys are written", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL, { limits: { batchMs: 500 } });
    const { env, kv, engine, internal } = subject;
    const { overlay } = internal.context;
    await env.time.advance(3_000);
    await put(subject, "team-7/buffered", "v");
    const iterate = kv.iterate.bind(kv);
    kv.iterate = (range) => {
      overlay.put("dother", undefined);
      overlay.scheduleFlush();
      return iterate(range);
    };
    engine.usageMeter.setPrefixes(Array.from({ length: 50 }, (_, n) => `team-${n}/`));
    const before = overlay.batches;
    await env.time.finish(engine.usageMeter.tick());
    const prefixes = engine.usageMeter.reports("all")[0]?.prefixes ?? [];
    assert.equal(overlay.batches - before, 1);
    assert.equal(prefixes.filter(({ isLowerBound }) => isLowerBound === false).length, 50);
    assert.deepEqual(
      prefixes.flatMap(({ prefix, keys }) => (keys === 0 ? [] : [[prefix, keys]])),
      [["team-7/", 1]],
    );
  });
});
