import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { ReadKind } from "@rhea/proto";
import { voters } from "../testing/fake-stores.js";
import {
  REGION,
  bytes,
  get,
  leave,
  message,
  open,
  openBeside,
  put,
  refused,
  sendSnapshot,
  settled,
  tell,
  type Subject,
} from "../testing/test-engine.js";

describe("peers that come and go", () => {
  /**
   * Splits the region at "m"; this store's peer of the right half is removed, and peer 51 of region 50 has claimed its
   * range.
   */
  async function giveRightHalfAway(subject: Subject): Promise<void> {
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    await leave(subject, 20);
    tell(subject, 50, 51, "m");
    await subject.env.time.settle();
  }

  it("are made by a message only over a free range and above the tombstone", async () => {
    const subject = await open();
    assert.equal(tell(subject, 50, 51, "a", "b"), undefined, "the range is taken");
    await leave(subject);
    assert.equal(tell(subject, 50, 51, "a", "b")?.state, "awaiting");
    assert.equal(tell(subject, 60, 61, "aa", "c"), undefined, "the range is claimed");
    assert.equal(tell(subject, REGION, 11, "c", "d"), undefined, "the peer is dead");
    assert.equal(tell(subject, REGION, 12, "c", "d")?.peerId, 12);
  });

  it("destroy themselves when a change removes them; their data are kept, and no new peer of the range sees them", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await leave(subject);
    assert.equal(subject.engine.region(REGION), undefined);
    const [kept] = subject.engine.retained.list();
    assert.deepEqual([kept?.descriptor.epoch.confVer, kept?.peerId, kept?.leftMs], [3, 11, 600_000]);
    assert.notEqual(subject.kv.get("da"), undefined);
    await settled(subject.env, subject.engine.retained.drop(1));
    await subject.env.time.settle();
    assert.equal(subject.kv.get("da"), undefined);
  });

  const self = { peerId: 11, storeId: 1, role: "voter" as const };
  const twin = { peerId: 12, storeId: 1, role: "learner" as const };

  it("refuse a change that gives a store two peers of a region", async () => {
    const subject = await open();
    assert.equal(subject.raft.changeMembers(REGION, { action: "addLearner", peer: twin }, [self, twin]), false);
    assert.deepEqual(subject.region.descriptor.epoch, { confVer: 1, version: 1 });
    await put(subject, "a", "1");
  });

  it("take a configuration set by force whatever it is, as newer than all that was given up with the old one", async () => {
    const subject = await open();
    assert.equal(subject.raft.changeMembers(REGION, { action: "addLearner", peer: twin }, [self], true), true);
    assert.deepEqual(subject.region.descriptor.epoch, { confVer: 1_001, version: 1 });
    await put(subject, "a", "1");
  });

  it("never begin over a range in which another region has its keys", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const first = { regionId: 70, startKey: bytes(""), endKey: bytes(""), voters: [{ peerId: 71, storeId: 1 }] };
    await refused(settled(subject.env, subject.engine.createRegion(first)), "OPERATION_REFUSED");
    assert.equal(await get(subject, "a"), "1");
  });

  it("are destroyed on PD's request only if it proves the removal and a quorum of the region confirms it", async () => {
    const subject = await openBeside();
    await put(subject, "a", "1");
    const { engine, env, answers } = subject;
    const later = { confVer: 3, version: 1 };
    const proof = { ...subject.region.descriptor, epoch: later, peers: voters(12, 13, 14) };
    const same = { ...proof, epoch: { confVer: 1, version: 1 } };
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, same)), false);
    const member = { ...proof, peers: subject.region.descriptor.peers };
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, member)), false);

    for (const storeId of [2, 3]) answers.set(storeId, [proof]);
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, proof)), true);
    assert.equal(engine.region(REGION), undefined);
    assert.equal(engine.retained.list().length, 1);
  });

  it("say in the log by which proof they end", async () => {
    const lines: unknown[] = [];
    const subject = await openBeside();
    const { engine, env, region, answers } = subject;
    env.logger.log = (level, text, fields) => {
      if (text.startsWith("removing a peer")) lines.push({ level, ...fields });
    };
    const epoch = { confVer: 9, version: 5 };
    const proof = { ...region.descriptor, epoch, peers: voters(12) };
    answers.set(2, [proof]);
    await settled(env, engine.destroyPeer(REGION, 11, proof));
    tell(subject, 50, 51);
    await settled(env, engine.destroyPeer(50, 51, { ...proof, regionId: 50 }));
    assert.deepEqual(lines, [
      { level: "info", regionId: REGION, peerId: 11, ...epoch, proof: "the committed membership of this epoch" },
      { level: "info", regionId: 50, peerId: 51, ...epoch, proof: "it holds nothing" },
    ]);
  });

  it("end when a message for a newer peer comes and a quorum confirms that they were removed", async () => {
    const { engine, env, raft, region, answers } = await openBeside();
    raft.options?.onNewerPeer?.(message(REGION, 12));
    await env.time.advance(1_000);
    assert.equal(engine.region(REGION)?.state, "live");
    const peers = voters(2);
    answers.set(2, [{ ...region.descriptor, epoch: { confVer: 3, version: 1 }, peers }]);
    await env.time.advance(5_000);
    assert.equal(engine.region(REGION), undefined);
  });

  it("make space for a new peer of the region only when the old one's sessions are gone", async () => {
    const subject = await open();
    const { env, kv } = subject;
    const clearRange = kv.clearRange.bind(kv);
    let finish: () => void = () => undefined;
    kv.clearRange = async (start, end) => {
      if (start.startsWith("Ls")) await new Promise<void>((resolve) => (finish = resolve));
      await clearRange(start, end);
    };
    await leave(subject);
    assert.equal(tell(subject, REGION, 12), undefined);
    finish();
    await env.time.settle();
    assert.equal(tell(subject, REGION, 12)?.peerId, 12);
  });

  it("serve nothing, not even stale, while a crash left their data half replaced by a snapshot", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await settled(subject.env, subject.engine.close());
    subject.raft.installing = REGION;
    const { region, env } = await open(subject);
    const read = region.read({ kind: ReadKind.READ_GET, key: bytes("a"), stale: true });
    await refused(settled(env, read), "LEADER_NOT_AVAILABLE");
  });

  for (const isRemoved of [false, true]) {
    const fate = isRemoved ? ", also if they are removed meanwhile" : "";
    it(`keep what split off while they lagged when a snapshot replaces the rest: it may be the last copy${fate}`, async () => {
      const [source, subject] = [await open(), await openBeside()];
      for (const key of ["a", "x"]) for (const store of [source, subject]) await put(store, key, "1");
      await settled(source.env, source.region.split(bytes("m"), 20, [21]));
      const land = await sendSnapshot(source.internal, subject);
      const { engine, env, kv, internal, answers } = subject;
      const later = { ...source.region.descriptor, epoch: { confVer: 9, version: 2 }, peers: voters(12) };
      answers.set(2, [later]);
      let removed: Promise<boolean> | undefined;
      const write = kv.write.bind(kv);
      kv.write = async (batch) => {
        if (isRemoved && internal.isIncomplete) removed ??= engine.destroyPeer(REGION, 11, later);
        for (let i = 0; i < 100; i++) await Promise.resolve();
        await write(batch);
      };
      await settled(env, land(internal));
      if (isRemoved) assert.equal(await removed, true);
      else assert.equal(subject.region.descriptor.end, "m");
      const kept = engine.retained.list().map(({ descriptor: { start, end } }) => `${start}..${end}`);
      assert.deepEqual(kept, isRemoved ? ["m..", "..m"] : ["m.."]);
      assert.notEqual(kv.get("dx"), undefined);
    });
  }

  it("keep their data, whatever a crash left of them, when they are removed before a snapshot has replaced them", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await settled(subject.env, subject.engine.close());
    subject.raft.installing = REGION;
    const restarted = await open(subject);
    await leave(restarted);
    assert.equal(restarted.engine.retained.list().length, 1);
    assert.notEqual(subject.kv.get("da"), undefined);
  });

  it("take nothing with them of what is kept under the range that they only claimed, though a crash cuts their end short", async () => {
    const subject = await open();
    const { env, kv, raft } = subject;
    await put(subject, "x", "1");
    env.disk.mkdir = () => Promise.reject(new Error("ENOSPC")); // so the rows cannot make way into files
    await giveRightHalfAway(subject);
    const log = await raft.openLog();
    await log.append([{ kind: "destroyed", groupId: 50, peerId: 51, confVer: 9, version: 5 }]);
    const restarted = await open(subject);
    await env.time.settle();
    assert.equal(restarted.engine.region(50), undefined);
    assert.deepEqual(
      restarted.engine.retained.list().map(({ place }) => place),
      ["engine"],
    );
    assert.notEqual(kv.get("dx"), undefined);
  });

  it("leave no part of their first snapshot behind, though a crash came while it landed", async () => {
    const subject = await openBeside();
    const { env, kv, raft, answers } = subject;
    await giveRightHalfAway(subject);
    await put(subject, "a", "1"); // its turn stores the claim
    kv.plant("dx", bytes("1"));
    raft.installing = 50;
    const { engine } = await open(subject);
    const proof = { regionId: 50, start: "m", end: "", epoch: { confVer: 9, version: 5 }, peers: voters(2) };
    answers.set(2, [proof]);
    assert.equal(await settled(env, engine.destroyPeer(50, 51, proof)), true);
    await env.time.settle();
    assert.equal(kv.get("dx"), undefined);
  });

  it("prove nothing for data that are kept here once they are damaged themselves", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const { internal } = subject;
    subject.engine.retained.retain(internal.stored(), "it was removed");
    for (const isDamaged of [true, false]) {
      internal.fault = isDamaged ? new RheaError("CORRUPTION", "a bad block") : undefined;
      subject.engine.retained.tick(true);
      await subject.env.time.advance(60_000);
      assert.equal(subject.engine.retained.list().length, isDamaged ? 1 : 0);
    }
  });

  it("end on PD's request alone only while they have nothing: who took a snapshot in has a vote, and maybe the last copy", async () => {
    const subject = await openBeside();
    const { engine, env, raft, answers } = subject;
    await leave(subject);
    const later = { regionId: 50, start: "", end: "", epoch: { confVer: 9, version: 5 }, peers: [] };
    tell(subject, 50, 51);
    assert.equal(await settled(env, engine.destroyPeer(50, 51, later)), true);
    tell(subject, 50, 52);
    raft.installing = 50;
    const proof = { ...later, peers: voters(2) };
    const ended = engine.destroyPeer(50, 52, proof);
    await env.time.advance(1_000);
    assert.equal(engine.region(50)?.state, "awaiting");
    answers.set(2, [proof]);
    await env.time.advance(5_000);
    assert.equal(await ended, true);
  });

  for (const moment of ["before anything of it is stored", "while it lands"] as const) {
    it(`leave nothing behind when they are destroyed with a snapshot under way: ${moment}`, async () => {
      const [source, subject] = [await open(), await open()];
      await put(source, "a", "1");
      const land = await sendSnapshot(source.internal, subject);
      const { engine, env, kv } = subject;
      await leave(subject);
      tell(subject, REGION, 12);
      await env.time.settle();
      const later = { regionId: REGION, start: "", end: "", epoch: { confVer: 99, version: 5 }, peers: [] };
      const order = (): Promise<boolean> => engine.destroyPeer(REGION, 12, later);
      let destroyed: Promise<boolean> | undefined;
      const write = kv.write.bind(kv);
      const region = engine.internal(REGION) ?? assert.fail();
      kv.write = (batch) => {
        if (region.isIncomplete) destroyed ??= order();
        return write(batch);
      };
      const load = land(region).catch(() => undefined);
      if (moment.startsWith("before")) destroyed = order();
      await settled(env, Promise.all([load, destroyed]));
      assert.deepEqual(engine.regions(), []);
      const rows = await kv.iterate({ start: "", end: "" }).next(100);
      const left = rows.filter(({ key }) => !key.startsWith("Lm") && key !== "Lf");
      assert.deepEqual(left, []);
      assert.equal(tell(subject, 70, 71, "a", "b")?.state, "awaiting", "the range is free");
    });
  }
});
