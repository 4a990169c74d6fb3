import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { DATA } from "../format/keys.js";
import { RegionReports } from "../pd-client/region-reports.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { bytes, openAtLevel, put, settled, type Subject } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { openEngine } from "./open-engine.js";

const COUNT = 1_000;
const SECONDS = 20;

/** Counts every use of these properties, for reading or calling. */
function watch(target: object, names: readonly string[], onUse: () => void): void {
  for (const name of names) {
    const prototype = Object.getPrototypeOf(target) as object;
    const own: unknown = Object.getOwnPropertyDescriptor(target, name)?.value;
    assert.ok(name in target, name);
    const get = (): unknown => {
      onUse();
      return own ?? Reflect.get(prototype, name, target);
    };
    Object.defineProperty(target, name, { get });
  }
}

/**
 * Splits the region at "m". Gives the walks of the engine that follow, and the keys that each part is then said to
 * hold.
 */
async function afterSplit({ env, kv, engine, region }: Subject): Promise<{ walks: number; keys: number[] }> {
  const iterate = kv.iterate.bind(kv);
  let walks = 0;
  kv.iterate = (range) => {
    if (range.start.startsWith(DATA)) walks++;
    return iterate(range);
  };
  const childPeerIds = region.descriptor.peers.map((_, i) => 901 + i);
  await settled(env, region.split(bytes("m"), 900, childPeerIds));
  await env.time.advance(5_000);
  return { walks, keys: [...engine.internals()].map(({ size }) => size.keys) };
}

describe("a store with idle regions", () => {
  it("does not scan the parts of a region that was empty when it split", async () => {
    assert.deepEqual(await afterSplit(await openAtLevel(FEATURE_LEVEL)), { walks: 0, keys: [0, 0] });
  });

  it("scans the parts of a region with rows, measured or not", async () => {
    for (const waitMs of [0, 2_000]) {
      const subject = await openAtLevel(FEATURE_LEVEL);
      await put(subject, "x", "1");
      await subject.env.time.advance(waitMs);
      assert.equal(subject.internal.size.keys, waitMs === 0 ? 0 : 1);
      assert.deepEqual(await afterSplit(subject), { walks: 2, keys: [0, 1] });
    }
  });

  it("does not visit them every second: neither its raft host, nor its chores, nor its rounds of reports @slow", async () => {
    const env = createVirtualEnv();
    const keyOf = (i: number) => bytes(i % COUNT === 0 ? "" : String(i).padStart(5, "0"));
    const opening = openEngine({
      env,
      clusterId: 1,
      storeId: 1,
      incarnation: 1,
      bootNonce: Buffer.alloc(16),
      kv: createFakeKv(),
      logDirectory: "log",
      snapshotDirectory: "snapshots",
      initialRegions: Array.from({ length: COUNT }, (_, i) => ({
        regionId: 10 + i,
        startKey: keyOf(i),
        endKey: keyOf(i + 1),
        voters: [{ peerId: 1, storeId: 1 }],
      })),
      compareIntervalMs: 1e12,
      resolveStore: () => undefined,
      onFatal: assert.ifError,
    });
    const engine = await env.time.finish(opening);
    await env.time.advance(5_000);
    for (const region of engine.regions().slice(0, 100)) {
      const key = bytes(`${region.descriptor.start}!`);
      await env.time.finish(region.execute({ kind: CommandKind.CMD_PUT, key, value: key }));
    }
    await env.time.advance(5_000);
    const reports = new RegionReports(engine, env.clock);
    assert.equal([...reports.full()].length, COUNT);
    const uses = { raft: 0, chores: 0, leadership: 0 };
    for (const region of engine.internals()) {
      const { group } = region.node as unknown as { group: object };
      watch(group, ["maintain", "onTick", "ready", "status"], () => uses.raft++);
      watch(region, ["sessions", "expiries"], () => uses.chores++);
      watch(region, ["isLeader"], () => uses.leadership++);
    }
    for (let round = 0; round < 4 * SECONDS; round++) {
      await env.time.advance(250);
      assert.deepEqual(reports.round(), []);
    }
    assert.deepEqual([uses.raft, uses.chores], [0, 0]);
    assert.ok(uses.leadership <= (COUNT * SECONDS) / 4, `the schedule of comparisons asked ${uses.leadership} times`);
    await env.time.finish(engine.close());
  }).timeout(120_000);
});
