import assert from "node:assert/strict";
import { FEATURE_LEVEL, MIN_LEVEL } from "@rhea/proto";
import { createFakeKv, openOverlay } from "../testing/fake-kv.js";
import { ActiveFeatureLevel, readFeatureLevel } from "./feature-level.js";
import { FirstLevel } from "./first-level.js";

interface Store {
  readonly active: ActiveFeatureLevel;
  readonly first: FirstLevel;
  readonly restart: () => Promise<Store>;
}

/** Opens store 1. */
async function open({ firstVoters = [[1, 2, 3]], isNew = true, kv = createFakeKv() } = {}): Promise<Store> {
  const overlay = await openOverlay(kv);
  const active = new ActiveFeatureLevel(readFeatureLevel(kv), overlay);
  const first = new FirstLevel({ storeId: 1, firstVoters, isNew, overlay, active });
  const restart = () => overlay.flush().then(() => open({ firstVoters, isNew: false, kv }));
  return { active, first, restart };
}

describe("the first feature level of stores without PD", () => {
  it("is the newest as soon as a majority of new stores has met, also after a restart in between", async () => {
    const { active, first, restart } = await (await open()).restart();
    assert.equal(active.level, MIN_LEVEL);
    first.meet(2, FEATURE_LEVEL);
    assert.deepEqual([active.level, (await restart()).active.level], [FEATURE_LEVEL, FEATURE_LEVEL]);
  });

  it("is the newest at once for a store that is alone", async () => {
    assert.equal((await open({ firstVoters: [[1]] })).active.level, FEATURE_LEVEL);
  });

  it("needs a majority of every region, and counts each store once", async () => {
    const { active, first } = await open({
      firstVoters: [
        [1, 2, 3],
        [3, 4, 5],
      ],
    });
    for (const storeId of [2, 4, 4]) first.meet(storeId, FEATURE_LEVEL);
    assert.equal(active.level, MIN_LEVEL);
    first.meet(5, FEATURE_LEVEL);
    assert.equal(active.level, FEATURE_LEVEL);
  });

  it("does not rise for an upgraded store that meets a new one", async () => {
    const { active, first } = await open({ isNew: false });
    first.meet(2, FEATURE_LEVEL);
    assert.deepEqual([active.level, first.level], [MIN_LEVEL, 0]);
  });

  it("never rises for a new store that has once met an older one, and tells that to the others", async () => {
    const joined = await open();
    joined.first.meet(2, 0);
    const { active, first } = await joined.restart();
    first.meet(3, FEATURE_LEVEL);
    assert.deepEqual([joined.active.level, active.level, first.level], [MIN_LEVEL, MIN_LEVEL, 0]);
  });
});
