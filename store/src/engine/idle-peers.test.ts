import assert from "node:assert/strict";
import { ReadKind } from "@rhea/proto";
import type { RegionDescriptor } from "../format/descriptor.js";
import { listRoutes } from "../service/routes.js";
import { voters } from "../testing/fake-stores.js";
import {
  REGION,
  bytes,
  open,
  openBeside,
  put,
  refused,
  restart,
  sendSnapshot,
  settled,
  tell,
  type Subject,
} from "../testing/test-engine.js";
import type { StoreEngineOptions } from "../base/api.js";

const stores = [1, 2, 3];
type Beside = Awaited<ReturnType<typeof openBeside>>;

/** A message for a peer of a region from "m" on; what there is of that region then. */
const stateAfterMessage = (subject: Subject, groupId: number, toPeer: number) =>
  tell(subject, groupId, toPeer, "m")?.state;

describe("a peer that missed a split, and keeps the child out", () => {
  for (const [members, state] of [
    [[12, 13, 14], "awaiting"],
    [[11, 12, 13], undefined],
  ] as const) {
    it(state === undefined ? "stays while it is a member" : "makes way within a second if it was removed", async () => {
      const subject = await openBeside({ stores });
      const epoch = { confVer: 4, version: 5 };
      for (const storeId of [2, 3])
        subject.answers.set(storeId, [{ regionId: REGION, start: "", end: "m", epoch, peers: voters(...members) }]);
      assert.equal(stateAfterMessage(subject, 50, 51), undefined);
      await subject.env.time.advance(1_000);
      assert.equal(stateAfterMessage(subject, 50, 51), state);
    });
  }
});

describe("a peer that a message made and nothing followed", () => {
  /** Peer 51 of region 50 has claimed the keys from "m" on, in its region's third membership. */
  async function claimed(): Promise<Beside> {
    const subject = await openBeside({ stores });
    const { engine, env, region } = subject;
    await settled(env, region.split(bytes("m"), 20, [21]));
    const later = { regionId: 20, start: "m", end: "", epoch: { confVer: 2, version: 2 }, peers: voters(22) };
    subject.answers.set(2, [later]);
    assert.equal(await settled(env, engine.destroyPeer(20, 21, later)), true);
    subject.answers.clear();
    assert.equal(stateAfterMessage(subject, 50, 51), "awaiting");
    return subject;
  }

  /** Stores 2 and 3 hold region 50 with these members. */
  function answer({ answers }: Beside, confVer: number, ...peerIds: number[]): void {
    const region = { regionId: 50, start: "m", end: "", epoch: { confVer, version: 5 }, peers: voters(...peerIds) };
    for (const storeId of [2, 3]) answers.set(storeId, [region]);
  }

  for (const isRestarted of [false, true]) {
    const when = isRestarted ? ", also after a restart" : "";
    it(`ends after ten seconds, with a tombstone, if a quorum has gone on without it${when}`, async () => {
      const before = await claimed();
      const subject = isRestarted ? await restart(before) : before;
      const { engine, env, raft } = subject;
      answer(before, 4, 52, 53);
      await env.time.advance(9_000);
      assert.equal(engine.region(50)?.state, "awaiting");
      await env.time.advance(2_000);
      assert.equal(engine.region(50), undefined);
      assert.equal(raft.lifecycle(50), "destroyed");
      assert.equal(stateAfterMessage(subject, 50, 51), undefined, "it may have voted: it never begins anew");
      assert.equal(stateAfterMessage(subject, 60, 61), "awaiting", "its range is free");
    });
  }

  it("stays, with its claim, while it is a member: its snapshot takes its time", async () => {
    const subject = await claimed();
    answer(subject, 4, 51, 52, 53);
    await subject.env.time.advance(600_000);
    assert.equal(subject.engine.region(50)?.state, "awaiting");
    assert.equal(stateAfterMessage(subject, 60, 61), undefined);
  });

  it("stays where nobody can tell, but keeps no other region out", async () => {
    const subject = await claimed();
    answer(subject, 3, 52, 53); // they may not have heard of the membership that the message was of
    assert.equal(stateAfterMessage(subject, 60, 61), undefined);
    await subject.env.time.advance(11_000);
    assert.equal(stateAfterMessage(subject, 60, 61), "awaiting");
    assert.equal(subject.engine.region(50)?.state, "awaiting");
    assert.equal(subject.raft.lifecycle(50), "live", "its vote is not forgotten");
  });

  /** Region 60 lives, with a row, on the range that region 50's peer has claimed in vain. */
  async function overtaken(): Promise<Subject> {
    const subject = await claimed();
    const { engine, env, raft } = subject;
    await env.time.advance(11_000);
    const initial = { regionId: 60, startKey: bytes("m"), endKey: bytes(""), voters: voters(61) };
    const region = await settled(env, engine.createRegion(initial));
    raft.setLeader(60, true);
    await put({ ...subject, region }, "x", "1");
    return subject;
  }

  it("does not claim its range again after a restart, and so keeps no snapshot of its successor from being installed", async () => {
    const subject = await restart(await overtaken());
    const { engine, env } = subject;
    const successor = engine.internal(60);
    assert.ok(successor);
    assert.equal(engine.region(50)?.state, "awaiting");
    const land = await sendSnapshot(successor, subject);
    await land(successor);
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
  /** The region's two members, and then only the one on store 2; returns the descriptors of both times. */
  function leave({ raft, region }: Subject): { before: RegionDescriptor; after: RegionDescriptor } {
    raft.addOther(REGION);
    const before = region.descriptor;
    raft.removeOwn(REGION);
    return { before, after: region.descriptor };
  }

  it("ends within some seconds when the others have that too", async () => {
    const subject = await openBeside({ stores });
    await put(subject, "a", "1");
    const { after } = leave(subject);
    subject.answers.set(2, [after]);
    await subject.env.time.advance(1_100);
    assert.equal(subject.engine.region(REGION), undefined);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
    assert.equal(subject.engine.retained.list().length, 1);
  });

  it("ends when all members that it knew are others by now", async () => {
    const subject = await openBeside({ stores });
    const { after } = leave(subject);
    subject.answers.set(2, []);
    subject.answers.set(3, [{ ...after, epoch: { confVer: 5, version: 1 }, peers: voters(13) }]);
    await subject.env.time.advance(1_100);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
  });

  it("serves nothing, but keeps its vote for a member that does not have that yet, also after a restart", async () => {
    const subject = await openBeside({ stores });
    const { env, raft, region } = subject;
    const { before, after } = leave(subject);
    await env.time.advance(60_000);
    assert.equal(raft.lifecycle(REGION), "live", "store 2 is away");
    const read = region.read({ kind: ReadKind.READ_GET, key: bytes("a"), stale: true });
    await refused(settled(env, read), "REGION_NOT_FOUND");
    await restart(subject);
    subject.answers.set(2, [before]);
    await env.time.advance(600_000);
    assert.equal(raft.lifecycle(REGION), "live", "store 2 came back in the old membership");
    subject.answers.set(2, [after]);
    await env.time.advance(61_000);
    assert.equal(raft.lifecycle(REGION), "destroyed");
  });

  it("ends after an hour without any answer; what it had is kept", async () => {
    const subject = await openBeside({ stores });
    await put(subject, "a", "1");
    leave(subject);
    await subject.env.time.advance(3_500_000);
    assert.equal(subject.raft.lifecycle(REGION), "live");
    await subject.env.time.advance(200_000);
    assert.equal(subject.raft.lifecycle(REGION), "destroyed");
    assert.equal(subject.engine.retained.list().length, 1);
  });

  for (const isWaiting of [false, true]) {
    const who = isWaiting ? "a member that waits to take part" : "a member";
    it(`counts that hour from the last answer of ${who} in the old membership`, async () => {
      const unsureRegions: number[] = [];
      const subject = await openBeside({ stores, unsureRegions });
      const { env, raft } = subject;
      const { before } = leave(subject);
      subject.answers.set(2, [before]);
      if (isWaiting) unsureRegions.push(REGION);
      await env.time.advance(4_000_000);
      assert.equal(raft.lifecycle(REGION), "live", "store 2 needs the vote");
      subject.answers.clear();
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
    const { engine, env, kv, raft } = await openBeside({ stores });
    const unsure = () => {
      const everything = { startKey: bytes(""), endKey: bytes(""), clusterId: 1, limit: 0 };
      return listRoutes(engine, { clusterId: 1, storeId: 1 } as StoreEngineOptions, everything).unsureRegions;
    };
    await env.time.settle();
    assert.deepEqual(unsure(), []);
    kv.hold();
    raft.addOther(REGION);
    raft.options?.onTurnApplied?.();
    await env.time.settle();
    assert.deepEqual(unsure(), [REGION]);
    kv.release();
    await env.time.settle();
    assert.deepEqual(unsure(), []);
  });
});
