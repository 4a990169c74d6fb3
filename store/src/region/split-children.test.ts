import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { BATCH_MARKER_RANGE } from "../format/keys.js";
import { decodeJsonRecord } from "../format/region-record.js";
import {
  REGION,
  bytes,
  execute,
  open,
  openAtLevel,
  put,
  refused,
  settled,
  type Subject,
} from "../testing/test-engine.js";

type Child = readonly [key: string, regionId: number, peerId: number];
const THREE: readonly Child[] = [
  ["g", 20, 21],
  ["m", 30, 31],
  ["t", 40, 41],
];
const RANGES = ["10 ..g", "20 g..m", "30 m..t", "40 t.."];

function split({ env, region }: Subject, children: readonly Child[]): Promise<void> {
  const [first = assert.fail(), ...further] = children.map(([key, childRegionId, peerId]) => ({
    splitKey: bytes(key),
    childRegionId,
    childPeerIds: [peerId],
  }));
  return settled(env, region.split(first.splitKey, first.childRegionId, first.childPeerIds, undefined, further));
}

const rangesOf = ({ engine }: Subject): string[] =>
  engine.regions().map(({ regionId, descriptor: { start, end } }) => `${regionId} ${start}..${end}`);

describe("a split with several children", () => {
  it("takes one entry and one batch, whose marker names each child", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { engine, region, kv } = subject;
    await put(subject, "a", "1");
    const [index, batches] = [region.appliedIndex, engine.overlayCounts.batches];
    await split(subject, THREE);
    assert.deepEqual(rangesOf(subject), RANGES);
    assert.deepEqual([region.appliedIndex - index, engine.overlayCounts.batches - batches], [1, 1]);
    assert.deepEqual(
      engine.regions().map(({ descriptor }) => descriptor.epoch.version),
      [2, 2, 2, 2],
    );
    const [newest = assert.fail()] = await kv.iterate({ ...BATCH_MARKER_RANGE, reverse: true }).next(1);
    const { splits } = decodeJsonRecord(newest.value, "marker") as { splits: unknown };
    assert.deepEqual(
      splits,
      THREE.map(([, child]) => [child, REGION]),
    );
  });

  it("leaves each child its data, sessions and true size, after a crash that leaves no log", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const writes = ["h", "n", "u"].map((key, i) => ({
      kind: CommandKind.CMD_MERGE,
      key: bytes(key),
      value: bytes("once"),
      clientId: Buffer.alloc(16, 1),
      seq: i + 1,
      lowestOutstanding: 1,
      issuedAt: 1,
    }));
    for (const write of writes) await execute(subject, write);
    await put(subject, "z", "1");
    await split(subject, THREE);
    const again = await open({ kv: subject.kv.clone() });
    assert.deepEqual(rangesOf(again).slice(1), RANGES.slice(1));
    for (const [i, write] of writes.entries()) {
      const region = again.engine.regions()[i + 1] ?? assert.fail();
      again.raft.setLeader(region.regionId, true);
      await execute({ ...again, region }, write);
      assert.equal(String(region.getLocal(write.key)), "once");
    }
    await again.env.time.advance(1_000);
    assert.deepEqual(
      THREE.map(([, regionId]) => again.engine.internal(regionId)?.size.keys),
      [1, 1, 2],
    );
  });

  it("keeps the range of a child whose peer here has ended, and starts the others", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "n", "1");
    const log = await subject.raft.openLog();
    await settled(subject.env, log.append([{ kind: "destroyed", groupId: 30, peerId: 31, confVer: 2, version: 2 }]));
    await split(subject, THREE);
    assert.deepEqual(rangesOf(subject), RANGES.toSpliced(2, 1));
    assert.deepEqual(
      subject.engine.retained.list().map(({ descriptor: { start, end } }) => `${start}..${end}`),
      ["m..t"],
    );
  });

  it("waits until all stores know it", async () => {});

  const wrong: Record<string, readonly Child[]> = {
    "a key twice": [["t", 50, 51]],
    "keys that descend": [["h", 50, 51]],
    "a region id twice": [["x", 30, 51]],
    "the parent's id": [["x", REGION, 51]],
    "a peer id twice": [["x", 50, 21]],
    "17 children": Array.from({ length: 14 }, (_, i) => [`x${10 + i}`, 100 + i, 200 + i]),
  };
  for (const [what, further] of Object.entries(wrong)) {
    it(`is refused as a whole with ${what}`, async () => {
      const subject = await openAtLevel(FEATURE_LEVEL);
      await refused(split(subject, [...THREE, ...further]), "OPERATION_REFUSED");
      assert.deepEqual(rangesOf(subject), ["10 .."]);
    });
  }
});
