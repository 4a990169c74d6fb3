import assert from "node:assert/strict";
import { MIN_LEVEL, FEATURE_LEVEL } from "@rhea/proto";
import { FEATURE_LEVEL_KEY } from "../format/keys.js";
import { createFakeKv, openOverlay } from "../testing/fake-kv.js";
import { ActiveFeatureLevel, readFeatureLevel } from "./feature-level.js";

async function open() {
  const kv = createFakeKv();
  return { kv, level: new ActiveFeatureLevel(readFeatureLevel(kv), await openOverlay(kv)) };
}

describe("the feature level that a store knows", () => {
  it("counts once it is durable, for all who told it, and never falls", async () => {
    const { kv, level } = await open();
    assert.equal(level.level, MIN_LEVEL);
    kv.hold();
    const told = Promise.all([level.raise(FEATURE_LEVEL), level.raise(FEATURE_LEVEL)]);
    await Promise.resolve();
    assert.equal(level.level, MIN_LEVEL);
    kv.release();
    await told;
    assert.equal(level.level, FEATURE_LEVEL);
    await level.raise(MIN_LEVEL);
    assert.equal(level.level, FEATURE_LEVEL);
    assert.equal(readFeatureLevel(kv), FEATURE_LEVEL);
  });

  it("keeps a build from starting that is older than the cluster", async () => {
    const { kv, level } = await open();
    await level.raise(FEATURE_LEVEL + 1);
    assert.notEqual(kv.get(FEATURE_LEVEL_KEY), undefined);
    assert.throws(() => readFeatureLevel(kv), { code: "VERSION_UNSUPPORTED" });
  });
});
