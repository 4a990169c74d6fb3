import assert from "node:assert/strict";
import { FEATURE_LEVEL, CommandKind, ReadKind } from "@rhea/proto";
import { createFakeKv, type FakeKv } from "../testing/fake-kv.js";
import {
  bytes,
  execute,
  get,
  leave,
  open,
  openAtLevel,
  put,
  refused,
  restart,
  sendSnapshot,
  settled,
  type Subject,
} from "../testing/test-engine.js";

const limits = { rangeRows: 8 };
const DELETION = { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("k"), endKey: bytes("l") };
const keyAt = (index: number): string => `k${10_000 + index}`;

/** A store with the keys a and z, and `rows` keys between them. `work` counts what its engine does. */
async function filled(rows: number, { valueBytes = 1 } = {}) {
  const plain = createFakeKv();
  const work = { scanned: 0 };
  const kv: FakeKv = {
    ...plain,
    iterate: (range) => {
      const iterator = plain.iterate(range);
      const next = async (max: number) => {
        const found = await iterator.next(max);
        work.scanned += found.length;
        return found;
      };
      return { ...iterator, next };
    },
  };
  const subject = await openAtLevel(FEATURE_LEVEL, { kv, limits });
  const keys = ["a", "z", ...Array.from({ length: rows }, (_, i) => keyAt(i))];
  while (keys.length > 0) {
    const entries = keys.splice(0, 100).map((key) => ({ key: bytes(key), value: Buffer.alloc(valueBytes, "v") }));
    await execute(subject, { kind: CommandKind.CMD_PUT_LIST, entries });
  }
  work.scanned = 0;
  return { ...subject, work };
}

const visible = async ({ env, region }: Subject): Promise<string[]> =>
  (await settled(env, region.scanLocal(bytes(""), bytes(""), 100))).map(({ key }) => String(key));
const storedRows = async ({ kv }: Subject): Promise<number> =>
  (await kv.snapshot().iterate({ start: "d", end: "e" }).next(Infinity)).length;
const purged = ({ env, engine }: Subject) => env.time.until("all is purged", () => engine.rangeTombstones === 0);

describe("a large range deletion", () => {
  it("reads a fixed number of rows and deletes none before it returns", async () => {
    const subject = await filled(2_000);
    await execute(subject, DELETION);
    assert.deepEqual([subject.work.scanned, await storedRows(subject)], [limits.rangeRows + 1, 2_002]);
    assert.equal(await get(subject, keyAt(7)), undefined);
    await purged(subject);
    assert.equal(await storedRows(subject), 2);
  });

  it("leaves rows that scans and further deletions skip", async () => {
    const subject = await filled(2_000);
    await execute(subject, DELETION);
    for (const index of [5, 1_900]) await put(subject, keyAt(index), "new");
    subject.work.scanned = 0;
    assert.deepEqual(await visible(subject), ["a", keyAt(5), keyAt(1_900), "z"]);
    await execute(subject, DELETION);
    assert.deepEqual(await visible(subject), ["a", "z"]);
    assert.equal(subject.work.scanned, 10);
  });

  it("reads one slice of the hidden rows when it is repeated after a restart", async () => {
    const subject = await filled(2_000);
    await execute(subject, DELETION);
    await settled(subject.env, subject.engine.close());
    const restarted = await open({ ...subject, limits });
    subject.work.scanned = 0;
    await execute(restarted, DELETION);
    assert.equal(subject.work.scanned, 512);
  });

  it("is purged in pieces after a restart @slow", async () => {
    const subject = await filled(700, { valueBytes: 64 << 10 });
    await execute(subject, DELETION);
    await put(subject, keyAt(600), "new");
    const restarted = await restart(subject);
    await purged(restarted);
    assert.deepEqual([await visible(restarted), await storedRows(restarted)], [["a", keyAt(600), "z"], 3]);
  });

  for (const kind of [ReadKind.READ_SCAN, ReadKind.READ_REVERSE_SCAN]) {
    it(`ends a page of scan kind ${kind} among its hidden rows`, async () => {
      const subject = await filled(1_000);
      await execute(subject, DELETION);
      await settled(subject.env, subject.engine.close());
      const { env, region } = await open({ ...subject, limits: { ...limits, scanBytes: 6_400 } });
      const read = { kind, key: bytes("k"), endKey: bytes("l") };
      const { entries, more, lastKey } = await settled(env, region.read(read));
      assert.deepEqual([entries, more, String(lastKey)], [[], true, keyAt(kind === ReadKind.READ_SCAN ? 99 : 900)]);
    });
  }

  it("is not purged while the disk is too full for deletes", async () => {
    const subject = await filled(20);
    const { env } = subject;
    let freeBytes = 1 << 20;
    env.disk.space = async () => ({ freeBytes, totalBytes: 1 << 30 });
    await env.time.advance(1_500);
    await execute(subject, DELETION);
    await env.time.advance(5_000);
    assert.equal(await storedRows(subject), 22);
    freeBytes = 100 << 20;
    await purged(subject);
    assert.equal(await storedRows(subject), 2);
  });

  it("leaves no rows in a raft snapshot", async () => {
    const [sender, receiver] = [await filled(20), await filled(0)];
    await execute(sender, DELETION);
    await settled(receiver.env, (await sendSnapshot(sender.internal, receiver))(receiver.internal));
    assert.equal(await storedRows(receiver), 2);
  });

  it("hides no older rows that a snapshot installs", async () => {
    const [sender, receiver] = [await filled(1), await filled(200)];
    await execute(receiver, DELETION);
    while (sender.region.appliedIndex <= receiver.region.appliedIndex)
      await execute(sender, { kind: CommandKind.CMD_NOOP });
    await settled(receiver.env, (await sendSnapshot(sender.internal, receiver))(receiver.internal));
    assert.deepEqual(await visible(receiver), ["a", keyAt(0), "z"]);
    await purged(receiver);
    assert.equal(await storedRows(receiver), 3);
  });

  it("hides no rows of a new region in the same range", async () => {
    const subject = await filled(200);
    const { env, engine, raft } = subject;
    await execute(subject, DELETION);
    await leave(subject);
    await settled(env, engine.destroyPeer(subject.region.regionId, 11, subject.region.descriptor));
    const initial = { regionId: 30, startKey: bytes(""), endKey: bytes(""), voters: [{ peerId: 31, storeId: 1 }] };
    const created = { ...subject, region: await env.time.finish(engine.createRegion(initial)) };
    raft.setLeader(30, true);
    await put(created, "k", "new");
    assert.deepEqual(await visible(created), ["k"]);
  });

  it("does not hide a newer row whose revision is damaged", async () => {
    const subject = await filled(20);
    await execute(subject, DELETION);
    await put(subject, "k", "new");
    subject.kv.plant("dk", Buffer.from(subject.kv.get("dk") ?? assert.fail()).fill(0, 6, 14));
    await refused(visible(subject), "CORRUPTION");
  });
});
