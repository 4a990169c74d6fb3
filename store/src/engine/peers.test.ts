import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RheaError, silentLogger, type Logger } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { PeerRole, ReadKind } from "@rhea/proto";
import type { SnapshotWriter } from "@rhea/raft";
import { over } from "../env-node/testing/crash-states.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { storesThatHold } from "../testing/fake-stores.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { createRegionMachine } from "../region/region-machine.js";
import type { Region } from "../region/region.js";
import { REGION, bytes, get, open, put, refused, settled, type Subject } from "../testing/test-engine.js";

describe("peers that come and go", () => {
  const message = (groupId: number, toPeer: number, startKey: string, endKey: string) => ({
    groupId,
    toPeer,
    fromPeer: 1,
    fromStore: 2,
    term: 7,
    epoch: { confVer: 3, version: 5 },
    startKey: bytes(startKey),
    endKey: bytes(endKey),
  });

  /** Commits that this store's peer of the first region is no member any more. */
  async function leave({ raft, env }: Subject): Promise<void> {
    const [self, other] = [1, 2].map((storeId) => ({ peerId: 10 + storeId, storeId, role: "voter" as const }));
    assert.ok(self !== undefined && other !== undefined);
    raft.changeMembers(REGION, { action: "addVoter", peer: other }, [self, other]);
    raft.changeMembers(REGION, { action: "remove", peer: self }, [other]);
    await env.time.settle();
  }

  /** Splits the region at "m"; this store's peer of the right half is removed, and peer 51 of region 50 has claimed its range. */
  async function giveRightHalfAway({ region, raft, env }: Subject): Promise<void> {
    await settled(env, region.split(bytes("m"), 20, [21]));
    const [self, other] = [1, 2].map((storeId) => ({ peerId: 20 + storeId, storeId, role: "voter" as const }));
    assert.ok(self !== undefined && other !== undefined);
    raft.changeMembers(20, { action: "addVoter", peer: other }, [self, other]);
    raft.changeMembers(20, { action: "remove", peer: self }, [other]);
    await env.time.settle();
    raft.options?.onUnknownPeer?.(message(50, 51, "m", ""));
    await env.time.settle();
  }

  it("are made by a message only over a free range and above the tombstone", async () => {
    const subject = await open();
    subject.raft.options?.onUnknownPeer?.(message(50, 51, "a", "b"));
    assert.equal(subject.engine.region(50), undefined, "the range is taken");
    await leave(subject);
    subject.raft.options?.onUnknownPeer?.(message(50, 51, "a", "b"));
    assert.equal(subject.engine.region(50)?.state, "awaiting");
    subject.raft.options?.onUnknownPeer?.(message(60, 61, "aa", "c"));
    assert.equal(subject.engine.region(60), undefined, "the range is claimed");
    subject.raft.options?.onUnknownPeer?.(message(REGION, 11, "c", "d"));
    assert.equal(subject.engine.region(REGION), undefined, "the peer is dead");
    subject.raft.options?.onUnknownPeer?.(message(REGION, 12, "c", "d"));
    assert.equal(subject.engine.region(REGION)?.peerId, 12);
  });

  it("destroy themselves when a change removes them; their data are kept, and no new peer of the range sees them", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await leave(subject);
    assert.equal(subject.engine.region(REGION), undefined);
    const [kept] = subject.engine.kept.list();
    assert.deepEqual([kept?.descriptor.epoch.confVer, kept?.peerId, kept?.leftMs], [3, 11, 600_000]);
    assert.notEqual(subject.kv.get("da"), undefined);
    await settled(subject.env, subject.engine.kept.drop(1));
    await subject.env.time.settle();
    assert.equal(subject.kv.get("da"), undefined);
  });

  it("refuse a change that gives a store two peers of a region", async () => {
    const subject = await open();
    const self = { peerId: 11, storeId: 1, role: "voter" as const };
    const twin = { peerId: 12, storeId: 1, role: "learner" as const };
    assert.equal(subject.raft.changeMembers(REGION, { action: "addLearner", peer: twin }, [self, twin]), false);
    assert.deepEqual(subject.region.descriptor.epoch, { confVer: 1, version: 1 });
    await put(subject, "a", "1");
  });

  it("take a configuration set by force whatever it is, as newer than all that was given up with the old one", async () => {
    const subject = await open();
    const self = { peerId: 11, storeId: 1, role: "voter" as const };
    const twin = { peerId: 12, storeId: 1, role: "learner" as const };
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

  it("are destroyed on PD's word only if it proves the removal and a quorum of the region confirms it", async () => {
    const answers = new Map<number, RegionDescriptor[]>();
    const subject = await open(createFakeKv({}), createVirtualEnv(undefined, storesThatHold(answers)));
    await put(subject, "a", "1");
    const { engine, env } = subject;
    const later = { confVer: 3, version: 1 };
    const members = [2, 3, 4].map((storeId) => ({ peerId: 10 + storeId, storeId, role: PeerRole.VOTER }));
    const proof = { ...subject.region.descriptor, epoch: later, peers: members };
    const same = { ...proof, epoch: { confVer: 1, version: 1 } };
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, same)), false);
    const member = { ...proof, peers: subject.region.descriptor.peers };
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, member)), false);

    for (const storeId of [2, 3]) answers.set(storeId, [proof]);
    assert.equal(await settled(env, engine.destroyPeer(REGION, 11, proof)), true);
    assert.equal(engine.region(REGION), undefined);
    assert.equal(engine.kept.list().length, 1);
  });

  it("say in the log by which proof they end", async () => {
    const lines: unknown[] = [];
    const logger: Logger = {
      ...silentLogger,
      log: (level, text, fields) => {
        if (text.startsWith("removing a peer")) lines.push({ level, ...fields });
      },
    };
    const answers = new Map<number, RegionDescriptor[]>();
    const { engine, env, raft, region } = await open(createFakeKv({}), {
      ...createVirtualEnv(undefined, storesThatHold(answers)),
      logger,
    });
    const epoch = { confVer: 9, version: 5 };
    const proof = { ...region.descriptor, epoch, peers: [{ peerId: 12, storeId: 2, role: PeerRole.VOTER }] };
    answers.set(2, [proof]);
    await settled(env, engine.destroyPeer(REGION, 11, proof));
    raft.options?.onUnknownPeer?.(message(50, 51, "", ""));
    await settled(env, engine.destroyPeer(50, 51, { ...proof, regionId: 50 }));
    assert.deepEqual(lines, [
      { level: "info", regionId: REGION, peerId: 11, ...epoch, proof: "the committed membership of this epoch" },
      { level: "info", regionId: 50, peerId: 51, ...epoch, proof: "it holds nothing" },
    ]);
  });

  it("end when a message for a newer peer comes and a quorum confirms that they were removed", async () => {
    const answers = new Map<number, RegionDescriptor[]>();
    const { engine, env, raft, region } = await open(
      createFakeKv({}),
      createVirtualEnv(undefined, storesThatHold(answers)),
    );
    raft.options?.onNewerPeer?.(message(REGION, 12, "", ""));
    await env.time.advance(1_000);
    assert.equal(engine.region(REGION)?.state, "live");
    const peers = [{ peerId: 1, storeId: 2, role: PeerRole.VOTER }];
    answers.set(2, [{ ...region.descriptor, epoch: { confVer: 3, version: 1 }, peers }]);
    await env.time.advance(5_000);
    assert.equal(engine.region(REGION), undefined);
  });

  it("make room for a new peer of the region only when the old one's sessions are gone", async () => {
    const subject = await open();
    const { engine, env, kv, raft } = subject;
    const clearRange = kv.clearRange.bind(kv);
    let finish: () => void = () => undefined;
    kv.clearRange = async (start, end) => {
      if (start.startsWith("Ls")) await new Promise<void>((resolve) => (finish = resolve));
      await clearRange(start, end);
    };
    await leave(subject);
    raft.options?.onUnknownPeer?.(message(REGION, 12, "", ""));
    assert.equal(engine.region(REGION), undefined);
    finish();
    await env.time.settle();
    raft.options?.onUnknownPeer?.(message(REGION, 12, "", ""));
    assert.equal(engine.region(REGION)?.peerId, 12);
  });

  it("serve nothing, not even stale, while a crash left their data half replaced by a snapshot", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await settled(subject.env, subject.engine.close());
    subject.raft.installing = REGION;
    const { region, env } = await open(subject.kv, subject.env, subject.raft);
    const read = region.read({ kind: ReadKind.READ_GET, key: bytes("a"), stale: true });
    await refused(settled(env, read), "LEADER_NOT_AVAILABLE");
  });

  for (const isRemoved of [false, true]) {
    const fate = isRemoved ? ", also if they are removed meanwhile" : "";
    it(`keep what split off while they lagged when a snapshot replaces the rest: it may be the last copy${fate}`, async () => {
      const directory = mkdtempSync(join(tmpdir(), "rhea-load-"));
      try {
        const answers = new Map<number, RegionDescriptor[]>();
        const [source, subject] = [
          await open(createFakeKv({}), createVirtualEnv(nodeDisk)),
          await open(createFakeKv({}), createVirtualEnv(nodeDisk, storesThatHold(answers))),
        ];
        const machineOf = ({ engine }: Subject) => createRegionMachine(engine.internal(REGION) as Region);
        for (const key of ["a", "x"]) for (const store of [source, subject]) await put(store, key, "1");
        await settled(source.env, source.region.split(bytes("m"), 20, [21]));
        const saving = machineOf(source).onSnapshotSave?.(directory, { directory } as SnapshotWriter);
        const saved = await over(source.env, saving);
        assert.ok(saved);
        const peers = [{ peerId: 12, storeId: 2, role: PeerRole.VOTER }];
        const later = { ...source.region.descriptor, epoch: { confVer: 9, version: 2 }, peers };
        answers.set(2, [later]);
        const { engine, env, kv } = subject;
        let removed: Promise<boolean> | undefined;
        const write = kv.write.bind(kv);
        const region = engine.internal(REGION);
        kv.write = async (batch) => {
          if (isRemoved && region?.isIncomplete === true) removed ??= engine.destroyPeer(REGION, 11, later);
          for (let i = 0; i < 100; i++) await Promise.resolve();
          await write(batch);
        };
        const files = {
          directory,
          names: saved.names,
          read: () => Promise.reject(new Error("the store reads by itself")),
        };
        await over(env, machineOf(subject).onSnapshotLoad?.(files, saved));
        if (isRemoved) assert.equal(await over(env, removed), true);
        else assert.equal(subject.region.descriptor.end, "m");
        const kept = engine.kept.list().map(({ descriptor: { start, end } }) => [start, end]);
        assert.deepEqual(
          kept,
          isRemoved
            ? [
                ["m", ""],
                ["", "m"],
              ]
            : [["m", ""]],
        );
        assert.notEqual(kv.get("dx"), undefined);
      } finally {
        rmSync(directory, { recursive: true });
      }
    });
  }

  it("keep their data, whatever a crash left of them, when they are removed before a snapshot has replaced them", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await settled(subject.env, subject.engine.close());
    subject.raft.installing = REGION;
    const restarted = await open(subject.kv, subject.env, subject.raft);
    await leave(restarted);
    assert.equal(restarted.engine.kept.list().length, 1);
    assert.notEqual(subject.kv.get("da"), undefined);
  });

  it("take nothing with them of what is kept under the range that they only claimed, though a crash cuts their end short", async () => {
    const subject = await open();
    const { env, kv, raft } = subject;
    await put(subject, "x", "1");
    await giveRightHalfAway(subject);
    const log = await raft.openLog();
    await log.append([{ kind: "destroyed", groupId: 50, peerId: 51, confVer: 9, version: 5 }]);
    const restarted = await open(kv, env, raft);
    await env.time.settle();
    assert.equal(restarted.engine.region(50), undefined);
    assert.deepEqual(
      restarted.engine.kept.list().map(({ place }) => place),
      ["engine"],
    );
    assert.notEqual(kv.get("dx"), undefined);
  });

  it("leave no part of their first snapshot behind, though a crash came while it landed", async () => {
    const answers = new Map<number, RegionDescriptor[]>();
    const subject = await open(createFakeKv({}), createVirtualEnv(undefined, storesThatHold(answers)));
    const { env, kv, raft } = subject;
    await giveRightHalfAway(subject);
    await put(subject, "a", "1"); // its turn stores the claim
    const landed = kv.batch();
    landed.put("dx", bytes("1"));
    await kv.write(landed);
    raft.installing = 50;
    const { engine } = await open(kv, env, raft);
    const peers = [{ peerId: 1, storeId: 2, role: PeerRole.VOTER }];
    const proof = { regionId: 50, start: "m", end: "", epoch: { confVer: 9, version: 5 }, peers };
    answers.set(2, [proof]);
    assert.equal(await settled(env, engine.destroyPeer(50, 51, proof)), true);
    await env.time.settle();
    assert.equal(kv.get("dx"), undefined);
  });

  it("prove nothing for data that are kept here once they are damaged themselves", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const internal = subject.engine.internal(REGION) as Region;
    subject.engine.kept.keep(internal.stored(), "it was removed");
    for (const isDamaged of [true, false]) {
      internal.fault = isDamaged ? new RheaError("CORRUPTION", "a bad block") : undefined;
      subject.engine.kept.tick(true);
      await subject.env.time.advance(60_000);
      assert.equal(subject.engine.kept.list().length, isDamaged ? 1 : 0);
    }
  });

  it("end on PD's word alone only while they have nothing: who took a snapshot in has a vote, and maybe the last copy", async () => {
    const answers = new Map<number, RegionDescriptor[]>();
    const subject = await open(createFakeKv({}), createVirtualEnv(undefined, storesThatHold(answers)));
    const { engine, env, raft } = subject;
    await leave(subject);
    const later = { regionId: 50, start: "", end: "", epoch: { confVer: 9, version: 5 }, peers: [] };
    raft.options?.onUnknownPeer?.(message(50, 51, "", ""));
    assert.equal(await settled(env, engine.destroyPeer(50, 51, later)), true);
    raft.options?.onUnknownPeer?.(message(50, 52, "", ""));
    raft.installing = 50;
    const proof = { ...later, peers: [{ peerId: 1, storeId: 2, role: PeerRole.VOTER }] };
    const ended = engine.destroyPeer(50, 52, proof);
    await env.time.advance(1_000);
    assert.equal(engine.region(50)?.state, "awaiting");
    answers.set(2, [proof]);
    await env.time.advance(5_000);
    assert.equal(await ended, true);
  });

  for (const moment of ["before anything of it is stored", "while it lands"] as const) {
    it(`leave nothing behind when they are destroyed with a snapshot under way: ${moment}`, async () => {
      const directory = mkdtempSync(join(tmpdir(), "rhea-load-"));
      try {
        const source = await open(createFakeKv({}), createVirtualEnv(nodeDisk));
        await put(source, "a", "1");
        const machineOf = ({ engine }: Subject) => createRegionMachine(engine.internal(REGION) as Region);
        const saved = await over(
          source.env,
          machineOf(source).onSnapshotSave?.(directory, { directory } as SnapshotWriter),
        );
        assert.ok(saved);
        const subject = await open(createFakeKv({}), createVirtualEnv(nodeDisk));
        const { engine, env, kv } = subject;
        await leave(subject);
        subject.raft.options?.onUnknownPeer?.(message(REGION, 12, "", ""));
        await env.time.settle();
        const later = { regionId: REGION, start: "", end: "", epoch: { confVer: 99, version: 5 }, peers: [] };
        const order = (): Promise<boolean> => engine.destroyPeer(REGION, 12, later);
        let destroyed: Promise<boolean> | undefined;
        const write = kv.write.bind(kv);
        const region = engine.internal(REGION);
        kv.write = (batch) => {
          if (region?.isIncomplete === true) destroyed ??= order();
          return write(batch);
        };
        const load = machineOf(subject).onSnapshotLoad?.(
          { directory, names: saved.names, read: () => Promise.reject(new Error("the store reads by itself")) },
          saved,
        );
        if (moment.startsWith("before")) destroyed = order();
        await over(
          env,
          load?.catch(() => undefined),
        );
        await over(env, destroyed);
        await env.time.settle();
        assert.deepEqual(engine.regions(), []);
        const rows = await kv.iterate({ start: "", end: "" }).next(100);
        assert.deepEqual(
          rows.filter(({ key }) => !key.startsWith("Lm")),
          [],
        );
        subject.raft.options?.onUnknownPeer?.(message(70, 71, "a", "b"));
        assert.equal(engine.region(70)?.state, "awaiting", "the range is free");
      } finally {
        rmSync(directory, { recursive: true });
      }
    });
  }
});
