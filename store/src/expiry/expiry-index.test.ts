import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import { decodeExpiryChunk } from "../format/expiry-index.js";
import { applyStateKey } from "../format/keys.js";
import { encodeApplyState } from "../format/region-record.js";
import { expiryOf } from "../format/value-envelope.js";
import { shiftedRows } from "../region/merge/shift-expiry.js";
import { execute as executeIn } from "../region/region-handle.js";
import {
  REGION,
  bytes,
  execute,
  open,
  openAtLevel,
  restart,
  sendSnapshot,
  settled,
  type Subject,
} from "../testing/test-engine.js";
import { VirtualStores } from "../testing/virtual-stores.js";

const { CMD_PUT, CMD_PUT_LIST, CMD_DELETE_RANGE } = CommandKind;
const PLAIN_ROWS = 500;

const names = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const putList = (keys: string[], ttlMs = 0) => ({
  kind: CMD_PUT_LIST,
  entries: keys.map((key) => ({ key: bytes(key), value: bytes("v") })),
  ttlMs,
});
const ownerOf = ({ internal }: Subject, key: string) => internal.context.ranges.find(key) ?? assert.fail();
const rowsUnder = ({ kv }: Subject, prefix: string) =>
  kv
    .snapshot()
    .iterate({ start: prefix, end: `${prefix}\xff` })
    .next(Infinity);
const keysUnder = async (subject: Subject, prefix: string) => (await rowsUnder(subject, prefix)).map(({ key }) => key);
const indexKeys = async (subject: Subject) => [
  ...(await keysUnder(subject, "Le")),
  ...(await keysUnder(subject, "Li")),
];

/** Separate commands, so that the keys form no expiry group. */
async function putEach(subject: Subject, keys: string[], ttlMs: (at: number) => number): Promise<void> {
  const put = (key: string, at: number) =>
    executeIn(ownerOf(subject, key), { kind: CMD_PUT, key: bytes(key), value: bytes("v"), ttlMs: ttlMs(at) });
  await settled(subject.env, Promise.all(keys.map(put)));
}

async function openFilled(): Promise<Subject> {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await execute(subject, putList(names("plain", PLAIN_ROWS)));
  return subject;
}

/** Counts the values and index chunks that are read from the engine from now on. */
function countReads({ kv, engine }: Subject) {
  engine.sizeChecker.close();
  const reads = { values: 0, chunks: 0 };
  const count = (key: string): void => {
    if (key.startsWith("d")) reads.values++;
    if (key.startsWith("Le")) reads.chunks++;
  };
  const counted = <View extends Pick<typeof kv, "get" | "iterate">>(view: View): View => {
    const original = { ...view };
    view.get = (key) => {
      count(key);
      return original.get(key);
    };
    view.iterate = (range) => {
      const iterator = original.iterate(range);
      const next = async (max: number) => {
        const rows = await iterator.next(max);
        for (const { key } of rows) count(key);
        return rows;
      };
      return { ...iterator, next };
    };
    return view;
  };
  const snapshot = counted(kv).snapshot.bind(kv);
  // The tests' own snapshots name no ranges.
  kv.snapshot = (ranges) => (ranges === undefined ? snapshot() : counted(snapshot(ranges)));
  return reads;
}

async function split(subject: Subject, key: string, childId: number): Promise<void> {
  const parent = subject.engine.region(ownerOf(subject, key).regionId) ?? assert.fail();
  await settled(subject.env, parent.split(bytes(key), childId, [childId + 1]));
  subject.raft.setLeader(childId, true);
}

/** Leaves the disk as a release without expiry indexes would. */
async function closeWithoutIndex(subject: Subject): Promise<void> {
  await settled(subject.env, subject.engine.close());
  for (const { key } of await subject.kv.iterate({ start: "Le", end: "Lj" }).next(1_000))
    if (/^L[ei]/.test(key)) subject.kv.lose(key);
}

async function installInNewStore(subject: Subject): Promise<Subject> {
  const other = await openAtLevel(FEATURE_LEVEL);
  await putEach(other, ["replaced"], () => 100);
  const land = await settled(subject.env, sendSnapshot(subject.internal, other));
  // The fake log does not follow a snapshot, so it must be at the same index.
  while (other.internal.appliedIndex < subject.internal.appliedIndex) await execute(other, putList(["filler"]));
  await settled(other.env, land(other.internal));
  return other;
}

describe("the expiry index", () => {
  const EVENTS: Record<string, (subject: Subject) => Promise<Subject>> = {
    "a write": async (subject) => subject,
    "a restart": restart,
    "a snapshot install": installInNewStore,
    "a split": (subject) => split(subject, "t1", 20).then(() => subject),
  };
  for (const [event, happen] of Object.entries(EVENTS)) {
    it(`finds a few expired rows among many right after ${event}, and is then deleted`, async () => {
      const before = await openFilled();
      await putEach(before, names("t", 3), (at) => (at < 2 ? 500 : 2_500));
      const subject = await happen(before);
      const reads = countReads(subject);
      await subject.env.time.advance(1_000);
      assert.deepEqual(await keysUnder(subject, "dt"), ["dt2"]);
      await subject.env.time.advance(2_000);
      assert.deepEqual(await keysUnder(subject, "dt"), []);
      assert.ok(reads.values <= 12, `${reads.values} values`);
      await subject.env.time.advance(2_000);
      assert.deepEqual(await indexKeys(subject), []);
    });
  }

  it("has no rows for writes without a TTL, and is not read before a row is due", async () => {
    const subject = await openFilled();
    assert.deepEqual(await indexKeys(subject), []);
    await putEach(subject, ["t"], () => 60_000);
    const reads = countReads(subject);
    await subject.env.time.advance(59_000);
    assert.deepEqual(reads, { values: 0, chunks: 0 });
  });

  it("reads only what is due while keys expire steadily, even behind a row that a transaction locks", async () => {
    const subject = await openFilled();
    await putEach(subject, ["locked"], () => 1);
    await putEach(subject, names("t", 600), (at) => 500 + (at % 60) * 1_000);
    const { holders } = subject.internal.intents;
    holders.has = (key) => key === "locked";
    const reads = countReads(subject);
    for (let second = 1; second <= 20; second++) {
      await subject.env.time.advance(1_000);
      assert.equal((await keysUnder(subject, "dt")).length, 600 - 10 * second);
    }
    assert.ok(reads.values <= 3 * 200 + 20 && reads.chunks <= 12 * 20, JSON.stringify(reads));
    assert.deepEqual(await keysUnder(subject, "dlocked"), ["dlocked"]);
    holders.has = () => false;
    await subject.env.time.advance(1_000);
    assert.deepEqual(await keysUnder(subject, "dlocked"), []);
  });

  it("deletes an expiry group within half a second of its grace period", async () => {
    const subject = await openFilled();
    await execute(subject, putList(names("t", 2), 1));
    await subject.env.time.advance(2_000);
    assert.equal((await keysUnder(subject, "dt")).length, 2);
    await subject.env.time.advance(500);
    assert.deepEqual(await keysUnder(subject, "dt"), []);
  });

  it("stays bounded while keys with a long TTL are renewed, without a scan @slow", async () => {
    const subject = await openFilled();
    const iterate = subject.kv.iterate.bind(subject.kv);
    countReads(subject);
    subject.kv.iterate = (range) => (range.start.startsWith("d") ? assert.fail("a scan") : iterate(range));
    const { expiryIndexes } = subject.internal.context;
    const needsBuild = expiryIndexes.needsBuild.bind(expiryIndexes);
    // The exact row count, instead of the region's estimate.
    expiryIndexes.needsBuild = (regionId) => needsBuild(regionId, PLAIN_ROWS + 1_000);
    for (let second = 0; second < 50; second++) {
      await execute(subject, putList(names("t", 1_000), 100_000));
      await subject.env.time.advance(1_000);
    }
    const chunks = (await rowsUnder(subject, "Le")).slice(0, -1);
    assert.ok(chunks.flatMap(({ value }) => decodeExpiryChunk(value)).length < 22_000);
    await subject.env.time.advance(102_000);
    assert.deepEqual(await keysUnder(subject, "dt"), []);
  });

  it("is built by one scan where an earlier release has written none, also on a follower", async () => {
    const old = await openFilled();
    await putEach(old, ["t1", "t2", "t3"], (at) => 5_500 + 5_000 * at);
    await closeWithoutIndex(old);
    const subject = await open(old);
    const { env, raft } = subject;
    raft.setLeader(REGION, false);
    const reads = countReads(subject);
    await env.time.advance(2_000);
    assert.equal(reads.values, PLAIN_ROWS + 3);
    raft.setLeader(REGION, true);
    await env.time.advance(20_000);
    assert.deepEqual(await keysUnder(subject, "dt"), []);
    assert.ok(reads.values <= PLAIN_ROWS + 12);
  });

  for (const through of ["the upgrade", "a snapshot"]) {
    it(`finds a row below the hint that an earlier release left, after ${through}`, async () => {
      const old = await openFilled();
      await putEach(old, ["t"], () => 1);
      await closeWithoutIndex(old);
      const state = old.internal.applyState();
      old.kv.plant(applyStateKey(REGION), encodeApplyState({ ...state, earliestExpiry: state.timestamp + 2_500 }));
      const subject =
        through === "a snapshot" ? await installInNewStore(await open(old)) : await openAtLevel(FEATURE_LEVEL, old);
      await subject.env.time.advance(3_000);
      assert.deepEqual(await keysUnder(subject, "dt"), []);
    });
  }

  it("gives a merge the rows with a TTL without reading the others", async () => {
    const subject = await openFilled();
    await putEach(subject, ["t0", "t1", "t2", "t0"], (at) => 5_000 + at);
    await execute(subject, putList(["t1"]));
    await execute(subject, { kind: CMD_DELETE_RANGE, key: bytes("t2"), endKey: bytes("t3") });
    const reads = countReads(subject);
    const rows = await settled(subject.env, shiftedRows(subject.internal, 7));
    const left = rows.map(({ key, value }) => [key, expiryOf(value) - subject.internal.time.timestamp]);
    assert.deepEqual([left, reads.values], [[["dt0", 5_010]], 2]);
  });

  it("is read again by a merge whose engine snapshot has expired @slow", async () => {
    const stores = await new VirtualStores().begin("m");
    await stores.put(2, "n", "v", { ttlMs: 60_000 });
    const { overlay } = stores.replica(2, 2).context;
    const pin = overlay.pin.bind(overlay);
    let failures = 0;
    const get = () => {
      failures++;
      throw new RheaError("SNAPSHOT_EXPIRED", "the disk is full");
    };
    overlay.pin = (ranges) => (failures < 2 ? { ...pin(ranges), get } : pin(ranges));
    await stores.merge(1, 2);
    await stores.time.advance(2_000);
    assert.deepEqual([failures, stores.replica(1, 2).fault], [2, undefined]);
    await stores.verify(1);
  });

  it("serves a new leader after a merge, and goes with the merged region @slow", async () => {
    const stores = await new VirtualStores().begin("m");
    await stores.put(2, "n", "v", { ttlMs: 10_000 });
    await stores.merge(1, 2);
    await stores.lead(1, 2);
    const { expiryIndexes, overlay } = stores.replica(1, 2).context;
    assert.ok(expiryIndexes.isComplete(1));
    await stores.time.advance(13_000);
    assert.deepEqual([overlay.get("dn"), expiryIndexes.regionIds()], [undefined, []]);
  }).timeout(60_000);

  it("misses no row and leaks none through random writes, splits and restarts @slow", async () => {
    const random = createRandom(Number(process.env["SEED"] ?? 1));
    const below = (limit: number): number => random.int(limit);
    let subject = await openAtLevel(FEATURE_LEVEL);
    const [splitKeys, children] = [["t5", "t2", "t7", "t3"], [] as number[]];
    for (let step = 0; step < 120; step++) {
      const keys = Array.from({ length: 5 }, () => `t${below(100)}`);
      await putEach(subject, keys, () => (below(5) === 0 ? 0 : 1 + below(8_000)));
      const splitKey = below(20) === 0 ? splitKeys.shift() : undefined;
      if (splitKey !== undefined) {
        children.push(100 + 2 * step);
        await split(subject, splitKey, 100 + 2 * step);
      }
      if (below(8) === 0) {
        subject = await restart(subject);
        for (const child of children) subject.raft.setLeader(child, true);
      }
      if (below(2) === 0) continue;
      await subject.env.time.advance(1_000 + below(500));
      for (const { key, value } of await rowsUnder(subject, "dt"))
        assert.ok(expiryOf(value) >= ownerOf(subject, key.slice(1)).time.now() - 1_000, `${key} at step ${step}`);
    }
    await subject.env.time.advance(11_000);
    assert.deepEqual(await indexKeys(subject), []);
  }).timeout(60_000);
});

describe("a damaged expiry index", () => {
  it("does not keep the store from starting, or its rows from expiring", async () => {
    const before = await openFilled();
    await putEach(before, ["ttl"], () => 2_000);
    for (const key of await keysUnder(before, "Li")) before.kv.plant(key, bytes("\x01damaged"));
    const subject = await restart(before);
    await subject.env.time.advance(5_000);
    assert.deepEqual(await keysUnder(subject, "dttl"), []);
  });
});
