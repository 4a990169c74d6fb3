import assert from "node:assert/strict";
import { RheaError, type Net } from "@rhea/common";
import { MIN_LEVEL, FEATURE_LEVEL } from "@rhea/proto";
import { readFeatureLevel } from "../base/feature-level.js";
import { openStore } from "../testing/test-engine.js";
import { startFeatureLevelPoll } from "./feature-level-poll.js";

const STORES = [1, 2, 3].map((storeId) => ({ storeId, name: `s${storeId}`, address: `s${storeId}:1` }));

async function start(levels: Map<number, number>) {
  const { env, kv, engine } = await openStore();
  /** Stores 2 and 3, as far as they run. */
  const net = {
    connect: (address: string) => ({
      unary: async () => {
        const store = STORES.find((one) => one.address === address);
        const featureLevel = levels.get(store?.storeId ?? 0);
        if (featureLevel === undefined) throw new RheaError("UNAVAILABLE", `${address} is down`);
        return { routes: [], stores: [{ storeId: store?.storeId, featureLevel }] };
      },
      close: () => undefined,
    }),
  } as unknown as Net;
  const close = startFeatureLevelPoll({ net, scheduler: env.scheduler, engine, clusterId: 1, stores: STORES });
  await env.time.settle();
  return { env, kv, engine, close };
}

describe("the feature level of stores without PD", () => {
  it("rises when the last listed store runs this build, and is kept for the next start", async () => {
    const levels = new Map([[2, MIN_LEVEL]]);
    const { env, kv, engine } = await start(levels);
    await env.time.advance(5_000);
    assert.equal(engine.featureLevel, MIN_LEVEL, "one is old, one is down");
    levels.set(2, FEATURE_LEVEL);
    await env.time.advance(5_000);
    assert.equal(engine.featureLevel, MIN_LEVEL, "one is down");
    levels.set(3, FEATURE_LEVEL);
    await env.time.advance(5_000);
    assert.equal(engine.featureLevel, FEATURE_LEVEL);
    assert.equal(readFeatureLevel(kv), FEATURE_LEVEL);
  });

  it("is asked for no more once the store stops", async () => {
    const levels = new Map([[2, FEATURE_LEVEL]]);
    const { env, engine, close } = await start(levels);
    close();
    levels.set(3, FEATURE_LEVEL);
    await env.time.advance(5_000);
    assert.equal(engine.featureLevel, MIN_LEVEL);
  });
});
