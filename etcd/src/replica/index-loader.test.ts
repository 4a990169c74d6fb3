import assert from "node:assert/strict";
import { sleep } from "@rhea/common";
import { KeyspaceAction, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { createRandom } from "@rhea/testkit";
import * as fc from "fast-check";
import { KeyspaceState } from "../state/keyspace-state.js";
import { NO_END } from "../state/span.js";
import type { MemoryPeer } from "../testing/memory-group.js";
import { randomAsk } from "../testing/random-requests.js";
import { Rig, keysUpTo } from "../testing/test-cluster.js";

const TICK_MS = 2_000;

function contentOf(state: KeyspaceState) {
  const { revision, bytes, rowCount, heapBytes, deletedHeapBytes, index } = state;
  const leases = [...state.leases.values()].map(
    ({ id, keys }) =>
      `${id}: ${[...keys]
        .map(({ key }) => key)
        .sort()
        .join()}`,
  );
  const histories = [...index.slices("", NO_END)].flat();
  return {
    revision,
    bytes,
    rowCount,
    heapBytes,
    deletedHeapBytes,
    live: index.liveKeys,
    leases: leases.sort(),
    histories,
  };
}

/** Restarts a replica, and compares what it loads with a scan of all its rows. Returns whether it has read fewer. */
async function restart(rig: Rig, storeId: number): Promise<boolean> {
  rig.peer(storeId).isStalled = true;
  const peer = Object.assign(rig.rebuild(storeId), { isStalled: true });
  await rig.time.until("it has loaded", () => peer.replica.isServing);
  const scanned = new KeyspaceState(peer, () => undefined);
  for (const key of [...peer.published.keys()].sort()) scanned.restore({ key, value: peer.published.get(key)! });
  assert.deepEqual(contentOf(peer.replica.state), contentOf(scanned));
  peer.isStalled = false;
  peer.goOn();
  return peer.scannedRows < peer.published.size;
}

/** Gives a peer the rows of another, and keeps its file, which the store would have removed. */
function copyRows(from: MemoryPeer, to: MemoryPeer): void {
  to.isStalled = true;
  to.published.clear();
  for (const [key, value] of from.published) to.published.set(key, value);
  [to.size, to.appliedIndex] = [from.size, from.appliedIndex];
}

/** Replaces the keyspace as a restore does, and restarts a replica in each phase. */
async function restore(rig: Rig, replacesId: number, keys: readonly string[]): Promise<void> {
  const [id, { state }] = [replacesId + 1, rig.peer(1).replica];
  const restartFromOldFile = () => ((rig.peer(2).savedIndex = savedIndex), restart(rig, 2));
  const { savedIndex } = rig.peer(2);
  await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, id, replacesId, forLoading: true });
  await restartFromOldFile();
  await rig.time.until("it is cleared", () => state.record.replaced?.hasRows === false);
  const row = (key: string) =>
    toBytes(KeyValue, { key: Buffer.from(key), createRevision: 2, modRevision: 2, version: 1 });
  await rig.manage({ action: KeyspaceAction.KEYSPACE_LOAD, id, keys: keys.map(row) });
  await restartFromOldFile();
  await rig.manage({ action: KeyspaceAction.KEYSPACE_OPEN, id, revision: state.revision + 1 });
}

async function withSavedIndex(value = "v"): Promise<Rig> {
  const rig = await Rig.start();
  await rig.at(1).fill(keysUpTo(100), value);
  await rig.time.until("it is saved", () => rig.peer(2).savedIndex !== undefined);
  return rig;
}

describe("a saved index", () => {
  it("loads as a full scan does, through kills, compactions, snapshots, restores and stale files @slow", async () => {
    let uses = 0;
    // Those of earlier rounds have the same keyspace IDs, and another history.
    const files: Buffer[] = [];
    const play = async (seed: number) => {
      const [rig, random, keys] = [await Rig.start(), createRandom(seed), keysUpTo(60)];
      let id = 1;
      for (let step = 0; step < 60; step++) {
        for (let asks = random.int(12); asks > 0; asks--)
          await rig
            .at(1)
            .ask(
              ...(randomAsk({ random, keys, revision: rig.peer(1).replica.state.revision, compactions: 4 }) as [
                "Put",
                object,
              ]),
            );
        if (random.chance(0.3)) await rig.at(1).fill(keys.slice(random.int(keys.length)));
        await rig.time.advance(random.pick([0, 1, 3, TICK_MS]));
        const { savedIndex } = rig.peer(2);
        if (savedIndex !== undefined) files.push(savedIndex);
        if (random.chance(0.04)) {
          await rig.manage({ action: KeyspaceAction.KEYSPACE_DELETE, id });
          await restart(rig, 2);
          await rig.time.until("it is cleared", () => rig.peer(1).replica.state.record.id === 0);
          ({ id } = await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, id: id + 1 }));
        }
        if (random.chance(0.04)) await restore(rig, id++, keys.slice(random.int(keys.length)));
        if (random.chance(0.15)) copyRows(rig.peer(1), rig.peer(2));
        if (random.chance(0.2) && files.length > 0)
          rig.peer(2).savedIndex = random.pick(files.slice(-random.pick([5, Infinity])));
        uses += Number(await restart(rig, 2));
      }
    };
    await fc.assert(fc.property(fc.noShrink(fc.nat()), play), { numRuns: 4 });
    assert.ok(uses > 40, `the file was used ${uses} times`);
  }).timeout(120_000);

  it("spares the rows up to its revision, also after the next compaction", async () => {
    const rig = await withSavedIndex();
    const { header } = await rig.at(1).must("Put", { key: "k00001" });
    assert.equal(await restart(rig, 2), true);
    await rig.at(1).must("Compact", { revision: header!.revision, physical: true });
    await rig.time.advance(TICK_MS);
    await restart(rig, 2);
    assert.equal(rig.peer(2).scannedRows, 1);
  });

  it("is replaced at once when a compaction passes it, but not after each of many", async () => {
    const rig = await withSavedIndex();
    const { indexFile } = rig.peer(2);
    const write = indexFile.write.bind(indexFile);
    let saves = 0;
    indexFile.write = (content) => sleep(rig.time.scheduler, 1_000).then(() => (saves++, write(content)));
    await rig.at(1).fill(keysUpTo(100), "v".repeat(1_000));
    await rig.time.until("it is saved again", () => saves === 1);
    for (let times = 0; times < 3; times++) {
      const { header } = await rig.at(1).must("Put", { key: "z" });
      await rig.at(1).must("Compact", { revision: header!.revision });
      await rig.time.advance(2 * TICK_MS);
      assert.equal(saves, 2);
    }
  });

  it("is used after every step of a sweep, which a second compaction overtakes @slow", async () => {
    const [rig, keys] = [await Rig.start(), keysUpTo(600)];
    for (const value of ["a", "b", "c"]) await rig.at(1).fill(keys, value);
    await rig.at(1).must("DeleteRange", { key: "k00100", rangeEnd: "k00400" });
    const { header } = await rig.at(1).must("Put", { key: "z" });
    await rig.rest();
    rig.peer(2).savedIndex = undefined;
    await restart(rig, 2);
    await rig.time.until("it is saved", () => rig.peer(2).savedIndex !== undefined);
    rig.log.isHeld = true;
    rig.at(1).begin("Compact", { revision: header!.revision! - 2 });
    let [steps, hasSweptAgain] = [0, false];
    do {
      await rig.time.until("a command", () => rig.log.proposed.length > 0);
      rig.log.commit();
      await rig.time.until("it is applied", () => rig.peer(2).appliedIndex === rig.log.entries.length);
      assert.equal(await restart(rig, 2), true);
      if (++steps === 2) rig.at(1).begin("Compact", { revision: header!.revision });
      hasSweptAgain ||= rig.peer(2).replica.state.record.sweepsAgain;
    } while (rig.peer(2).replica.state.record.sweepFrom !== null);
    assert.ok(steps > 3 && hasSweptAgain);
  });

  it("is not loaded further, and holds back no leadership, once its replica is closed @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(20_000));
    await rig.rest();
    rig.peer(2).savedIndex = undefined;
    await restart(rig, 2);
    await rig.time.until("it is saved", () => rig.peer(2).savedIndex !== undefined);
    const peer = Object.assign(rig.rebuild(2), { isStalled: true });
    peer.indexFile.read = async () => (rig.store(2).drop("a"), peer.savedIndex);
    await rig.time.advance(TICK_MS);
    assert.deepEqual([peer.saidLoading, peer.replica.state.index.liveKeys < 2_000], [[false], true]);
  });

  it("brings back no key whose deletion was compacted after it, even if the totals agree", async () => {
    const rig = await withSavedIndex();
    const { savedIndex } = rig.peer(2);
    const { size } = rig.peer(2);
    await rig.at(1).must("DeleteRange", { key: "k00001" });
    const { header } = await rig.at(1).must("Put", { key: "z" });
    await rig.at(1).must("Compact", { revision: header!.revision, physical: true });
    await rig.rest();
    const tail = rig.peer(2).replica.state.index.get("z")!.versions[0]!;
    Object.assign(rig.peer(2), { savedIndex, size: { bytes: size.bytes + tail.size + 201, keys: size.keys + 1 } });
    assert.equal(await restart(rig, 2), false);
    assert.equal(rig.peer(2).replica.state.index.get("k00001"), undefined);
  });

  it("is not used if it is damaged, or of other rows with the same revisions and sizes", async () => {
    const [rig, other] = [await withSavedIndex(), await withSavedIndex("w")];
    const file = rig.peer(2).savedIndex!;
    const flipped = Buffer.from(file);
    flipped[(await fc.sample(fc.nat(file.length - 1), { numRuns: 1 }))[0]!]! ^= 1;
    for (const savedIndex of [
      flipped,
      file.subarray(0, -1),
      Buffer.alloc(0),
      Buffer.alloc(4),
      other.peer(2).savedIndex,
    ]) {
      rig.peer(2).savedIndex = savedIndex;
      assert.equal(await restart(rig, 2), false);
    }
    await rig.time.advance(TICK_MS);
    assert.equal(await restart(rig, 2), true);
  });

  it("is not used if a row that it lists is gone", async () => {
    const rig = await withSavedIndex();
    const peer = rig.peer(2);
    peer.published.delete([...peer.published.keys()].sort()[50]!);
    peer.size = { ...peer.size, keys: peer.size.keys - 1 };
    assert.equal(await restart(rig, 2), false);
  });

  it("goes with its keyspace", async () => {
    const rig = await withSavedIndex();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_DELETE });
    await rig.time.until("it is removed", () => rig.peer(2).savedIndex === undefined);
  });
});
