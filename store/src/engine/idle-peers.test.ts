import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeDisk } from "@rhea/common/env-node";
import { PeerRole, ReadKind } from "@rhea/proto";
import type { PeerInfo, SnapshotFiles } from "@rhea/raft";
import type { RegionDescriptor } from "../format/descriptor.js";
import { loadSnapshot } from "../region/snapshot-load.js";
import { saveSnapshot } from "../region/snapshot-save.js";
import { listRoutes } from "../service/routes.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { FakeRaft } from "../testing/fake-raft.js";
import { storesThatHold } from "../testing/fake-stores.js";
import { REGION, bytes, open, put, refused, settled, type Subject } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import type { StoreEngineOptions } from "./api.js";

const STORES = [1, 2, 3];
const answers = new Map<number, readonly RegionDescriptor[]>();

/** Store 1 beside two others, which say what is in `answers`. */
async function openBeside(others: Parameters<typeof storesThatHold>[1] = {}): Promise<Subject> {
  answers.clear();
  const env = createVirtualEnv(nodeDisk, storesThatHold(answers, others));
  return open(createFakeKv({}), env, new FakeRaft(env.scheduler), STORES);
}

async function restart({ engine, env, kv, raft }: Subject): Promise<Subject> {
  await settled(env, engine.close());
  return open(kv, env, raft, STORES);
}

/** Voters whose ids end with their store's: 52 is on store 2. */
const voters = (...peerIds: number[]) =>
  peerIds.map((peerId) => ({ peerId, storeId: peerId % 10, role: PeerRole.VOTER }));

/** A message for a peer of a region from "m" on; what there is of that region then. */
function tell({ engine, raft }: Subject, groupId: number, toPeer: number): string | undefined {
  const from = { fromPeer: 52, fromStore: 2, term: 7, epoch: { confVer: 3, version: 5 } };
  raft.options?.onUnknownPeer?.({ ...from, groupId, toPeer, startKey: bytes("m"), endKey: bytes("") });
  return engine.region(groupId)?.state;
}

describe("a peer that missed a split, and keeps the child out", () => {
  for (const [members, state] of [
    [[12, 13, 14], "awaiting"],
    [[11, 12, 13], undefined],
  ] as const) {
    it(state === undefined ? "stays while it is a member" : "makes way within a second if it was removed", async () => {
      const subject = await openBeside();
      const epoch = { confVer: 4, version: 5 };
      for (const storeId of [2, 3])
        answers.set(storeId, [{ regionId: REGION, start: "", end: "m", epoch, peers: voters(...members) }]);
      assert.equal(tell(subject, 50, 51), undefined);
      await subject.env.time.advance(1_000);
      assert.equal(tell(subject, 50, 51), state);
    });
  }
});

describe("a peer that a message made and nothing followed", () => {
  const folder = mkdtempSync(join(tmpdir(), "rhea-idle-"));
  after(() => {
    rmSync(folder, { recursive: true });
  });

  /** Peer 51 of region 50 has claimed the keys from "m" on, in its region's third membership. */
  async function claimed(): Promise<Subject> {
    const subject = await openBeside();
    const { engine, env, region } = subject;
    await settled(env, region.split(bytes("m"), 20, [21]));
    const later = { regionId: 20, start: "m", end: "", epoch: { confVer: 2, version: 2 }, peers: voters(22) };
    answers.set(2, [later]);
    assert.equal(await settled(env, engine.destroyPeer(20, 21, later)), true);
    answers.clear();
    assert.equal(tell(subject, 50, 51), "awaiting");
    return subject;
  }

  /** Stores 2 and 3 hold region 50 with these members. */
  function answer(confVer: number, ...peerIds: number[]): void {
    const region = { regionId: 50, start: "m", end: "", epoch: { confVer, version: 5 }, peers: voters(...peerIds) };
    for (const storeId of [2, 3]) answers.set(storeId, [region]);
  }

  for (const isRestarted of [false, true]) {
    const when = isRestarted ? ", also after a restart" : "";
    it(`ends after ten seconds, with a tombstone, if a quorum has gone on without it${when}`, async () => {
      const before = await claimed();
      const subject = isRestarted ? await restart(before) : before;
      const { engine, env, raft } = subject;
      answer(4, 52, 53);
      await env.time.advance(9_000);
      assert.equal(engine.region(50)?.state, "awaiting");
      await env.time.advance(2_000);
      assert.equal(engine.region(50), undefined);
      assert.equal(raft.lifecycle(50), "destroyed");
      assert.equal(tell(subject, 50, 51), undefined, "it may have voted: it never begins anew");
      assert.equal(tell(subject, 60, 61), "awaiting", "its range is free");
    });
  }

  it("stays, with its claim, while it is a member: its snapshot takes its time", async () => {
    const subject = await claimed();
    answer(4, 51, 52, 53);
    await subject.env.time.advance(600_000);
    assert.equal(subject.engine.region(50)?.state, "awaiting");
    assert.equal(tell(subject, 60, 61), undefined);
  });

  it("stays where nobody can tell, but keeps no other region out", async () => {
    const subject = await claimed();
    answer(3, 52, 53); // they may not have heard of the membership that the message was of
    assert.equal(tell(subject, 60, 61), undefined);
    await subject.env.time.advance(11_000);
    assert.equal(tell(subject, 60, 61), "awaiting");
    assert.equal(subject.engine.region(50)?.state, "awaiting");
    assert.equal(subject.raft.lifecycle(50), "live", "its vote is not forgotten");
  });

  /** Region 60 lives, with a row, on the range that region 50's peer has claimed in vain. */
  async function overtaken(): Promise<Subject> {
    const subject = await claimed();
    const { engine, env, raft } = subject;
    await env.time.advance(11_000);
    const voters = [{ peerId: 61, storeId: 1 }];
    const region = await settled(
      env,
      engine.createRegion({ regionId: 60, startKey: bytes("m"), endKey: bytes(""), voters }),
    );
    raft.setLeader(60, true);
    await put({ ...subject, region }, "x", "1");
    return subject;
  }

  it("does not claim its range again after a restart, and so keeps no snapshot of its successor from landing", async () => {
    const { engine, env } = await restart(await overtaken());
    const successor = engine.internal(60);
    assert.ok(successor);
    assert.equal(engine.region(50)?.state, "awaiting");
    const saved = await saveSnapshot(successor, folder);
    await loadSnapshot(successor, { directory: folder } as SnapshotFiles, saved);
    const read = engine.region(60)?.read({ kind: ReadKind.READ_GET, key: bytes("x"), stale: true });
    assert.equal((await settled(env, Promise.resolve(read)))?.exists, true);
  });

  it("takes no row of its successor along when its end is finished after a crash", async () => {
    const subject = await overtaken();
    const log = await subject.raft.openLog();
    await log.append([{ kind: "destroyed", groupId: 50, peerId: 51, confVer: 4, version: 5 }]);
    const { env, engine, kv } = await restart(subject);
    await env.time.advance(1_000);
    assert.deepEqual([engine.region(50), engine.pendingClears], [undefined, 0]);
    assert.notEqual(kv.get("dx"), undefined, "the row of region 60");
  });
});

describe("a peer that has applied its own removal", () => {
  const [self, other] = [1, 2].map((storeId) => ({ peerId: 10 + storeId, storeId, role: "voter" as const })) as [
    PeerInfo,
    PeerInfo,
  ];

  /** The region's two members, and then only the one on store 2; returns the descriptors of both times. */
  function leave({ raft, region }: Subject): { before: RegionDescriptor; after: RegionDescriptor } {
    raft.changeMembers(REGION, { action: "addVoter", peer: other }, [self, other]);
    const before = region.descriptor;
    raft.changeMembers(REGION, { action: "remove", peer: self }, [other]);
    return { before, after: region.descriptor };
  }

  it("ends within some seconds when the others have that too", async () => {
    const subject = await openBeside();
    await put(subject, "a", "1");
    const { after } = leave(subject);
    answers.set(2, [after]);
    await subject.env.time.advance(1_100);
    assert.equal(subject.engine.region(REGION), undefined);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
    assert.equal(subject.engine.kept.list().length, 1);
  });

  it("ends when all members that it knew are others by now", async () => {
    const subject = await openBeside();
    const { after } = leave(subject);
    answers.set(2, []);
    answers.set(3, [{ ...after, epoch: { confVer: 5, version: 1 }, peers: voters(13) }]);
    await subject.env.time.advance(1_100);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
  });

  it("serves nothing, but keeps its vote for a member that does not have that yet, also after a restart", async () => {
    const subject = await openBeside();
    const { env, raft, region } = subject;
    const { before, after } = leave(subject);
    await env.time.advance(60_000);
    assert.equal(raft.lifecycle(REGION), "live", "store 2 is away");
    const read = region.read({ kind: ReadKind.READ_GET, key: bytes("a"), stale: true });
    await refused(settled(env, read), "REGION_NOT_FOUND");
    await restart(subject);
    answers.set(2, [before]);
    await env.time.advance(600_000);
    assert.equal(raft.lifecycle(REGION), "live", "store 2 came back in the old membership");
    answers.set(2, [after]);
    await env.time.advance(61_000);
    assert.equal(raft.lifecycle(REGION), "destroyed");
  });

  it("ends after an hour without any answer; what it had is kept", async () => {
    const subject = await openBeside();
    await put(subject, "a", "1");
    leave(subject);
    await subject.env.time.advance(3_500_000);
    assert.equal(subject.raft.lifecycle(REGION), "live");
    await subject.env.time.advance(200_000);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
    assert.equal(subject.engine.kept.list().length, 1);
  });

  for (const isWaiting of [false, true]) {
    const who = isWaiting ? "a member that waits to take part" : "a member";
    it(`counts that hour from the last answer of ${who} in the old membership`, async () => {
      const unsureRegions: number[] = [];
      const subject = await openBeside({ unsureRegions });
      const { env, raft } = subject;
      const { before } = leave(subject);
      answers.set(2, [before]);
      if (isWaiting) unsureRegions.push(REGION);
      await env.time.advance(4_000_000);
      assert.equal(raft.lifecycle(REGION), "live", "store 2 needs the vote");
      answers.clear();
      await env.time.advance(3_500_000);
      assert.equal(raft.lifecycle(REGION), "live", "store 2 may only have restarted");
      await env.time.advance(200_000);
      assert.equal(raft.lifecycle(REGION), "destroyed");
    });
  }

  it("ends at once where no other store is known, as in PD", async () => {
    const subject = await open();
    leave(subject);
    await subject.env.time.settle();
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
  });

  it("hears of the members' new membership only when that is on their disks", async () => {
    const { engine, env, kv, raft } = await openBeside();
    const unsure = () => {
      const everything = { startKey: bytes(""), endKey: bytes(""), clusterId: 1, limit: 0 };
      return listRoutes(engine, { clusterId: 1, storeId: 1 } as StoreEngineOptions, everything).unsureRegions;
    };
    await env.time.settle();
    assert.deepEqual(unsure(), []);
    kv.hold();
    raft.changeMembers(REGION, { action: "addVoter", peer: other }, [self, other]);
    raft.options?.onTurnApplied?.();
    await env.time.settle();
    assert.deepEqual(unsure(), [REGION]);
    kv.release();
    await env.time.settle();
    assert.deepEqual(unsure(), []);
  });
});
