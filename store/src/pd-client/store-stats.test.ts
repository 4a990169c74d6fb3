import assert from "node:assert/strict";
import type { HostStats } from "@rhea/raft";
import type { RegionDescriptor } from "../format/descriptor.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { FakeRaft } from "../testing/fake-raft.js";
import { storesThatHold } from "../testing/fake-stores.js";
import { REGION, open, put, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { createStoreMeasure } from "./store-stats.js";

const DISK = { space: async () => ({ totalBytes: 2, freeBytes: 1 }) } as never;

/** Store 1, whose peer has applied its own removal; store 2 says what is in `answers`. */
async function leaving() {
  const answers = new Map<number, readonly RegionDescriptor[]>();
  const env = createVirtualEnv(undefined, storesThatHold(answers));
  const subject = await open(createFakeKv({}), env, new FakeRaft(env.scheduler), [1, 2]);
  const { engine, raft, region } = subject;
  engine.host.stats = () => ({}) as HostStats;
  await put(subject, "a", "1");
  const [self, other] = [1, 2].map((storeId) => ({ peerId: 10 + storeId, storeId, role: "voter" as const }));
  raft.changeMembers(REGION, { action: "addVoter", peer: other! }, [self!, other!]);
  raft.changeMembers(REGION, { action: "remove", peer: self! }, [other!]);
  const measure = createStoreMeasure({ engine, disk: DISK, clock: env.clock, dataDirectory: "data" });
  const look = async () => {
    const { peers, isEmpty } = await settled(env, measure());
    return { peers: peers?.count, isEmpty };
  };
  return { ...subject, look, goOn: () => answers.set(2, [region.descriptor]) };
}

describe("what a store says that it holds", () => {
  it("counts a removed peer for as long as it keeps its vote; what is kept of it is something too", async () => {
    const { env, engine, look, goOn } = await leaving();
    await env.time.advance(5_000);
    assert.deepEqual(await look(), { peers: 1, isEmpty: false });
    goOn();
    await env.time.advance(10_000);
    assert.deepEqual(await look(), { peers: 0, isEmpty: false });
    await settled(env, engine.kept.drop(1));
    await env.time.settle();
    assert.deepEqual(await look(), { peers: 0, isEmpty: true });
  });

  it("has a peer whose end is not on disk yet: its data are not among those that are kept", async () => {
    const { env, engine, look, goOn } = await leaving();
    const destroyGroup = engine.host.destroyGroup.bind(engine.host);
    let write: () => void = () => undefined;
    engine.host.destroyGroup = async (...end) => {
      await new Promise<void>((resolve) => (write = resolve));
      await destroyGroup(...end);
    };
    goOn();
    await env.time.advance(1_100);
    assert.deepEqual([engine.region(REGION), engine.kept.list().length], [undefined, 0]);
    assert.deepEqual(await look(), { peers: 1, isEmpty: false });
    write();
    await env.time.settle();
    assert.deepEqual(await look(), { peers: 0, isEmpty: false });
  });
});
