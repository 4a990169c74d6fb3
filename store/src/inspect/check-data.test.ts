import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL, KeepChanges, LOCK_LIMITS } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { FEATURE_LEVEL_KEY, applyStateKey, pendingClearKey, regionKey, batchMarkerKey } from "../format/keys.js";
import { encodeRegionRecord, withChecksum, encodeJsonRecord } from "../format/region-record.js";
import { readRows, writeRows } from "../testing/kv-rows.js";
import {
  REGION,
  bytes,
  execute,
  leave,
  openAtLevel,
  openBeside,
  put,
  settled,
  type Subject,
} from "../testing/test-engine.js";
import { checkData } from "./check-data.js";
import type { LoggedGroup } from "./stopped-regions.js";

const CHILD = 20;

/** Closes the store, and gives the levers to damage and check what it leaves. */
async function stopped({ env, kv, engine }: Subject) {
  await settled(env, engine.close());
  const rows = await readRows(kv.iterate({ start: "", end: "" }), 100);
  const set = (key: string, value: Buffer | undefined) => settled(env, writeRows(kv, { [key]: value }));
  const flip = (key: string, at = -1) => {
    const value = Buffer.from(kv.get(key) ?? assert.fail(`no row ${key}`));
    const offset = at < 0 ? value.length + at : at;
    value[offset] = (value[offset] ?? 0) ^ 0x10;
    return set(key, value);
  };
  const check = (groups?: LoggedGroup[]) =>
    settled(env, checkData({ kv, disk: env.disk, retainedDirectory: "snapshots-kept", groups }));
  const found = async (groups?: LoggedGroup[]) =>
    (await check(groups)).findings.map(({ subject, what, count, keys }) =>
      `${Object.values(subject).join(" ")}: ${what} x${count} ${keys.join()}`.trimEnd(),
    );
  const keysOf = (prefix: string) => rows.map(({ key }) => key).filter((key) => key.startsWith(prefix));
  return { rows, set, flip, check, found, keysOf };
}

/** Regions 10 and 20, split at "m", with rows of every kind. */
async function filled() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await execute(subject, { kind: CommandKind.CMD_KEEP_CHANGES, value: KeepChanges.encode({ forMs: 1e7 }).finish() });
  for (const key of ["a", "b", "c", "d", "x"]) await put(subject, key, "value");
  const session = { clientId: Buffer.alloc(16, 7), seq: 1, lowestOutstanding: 1, issuedAt: subject.env.clock.wallMs() };
  await execute(subject, { kind: CommandKind.CMD_GET_SEQUENCE, key: bytes("s"), step: 1, ...session });
  const lock = { acquirer: Buffer.alloc(LOCK_LIMITS.acquirerBytes, 1), leaseMs: 60_000, claim: 1 };
  await execute(subject, { kind: CommandKind.CMD_LOCK, key: bytes("l"), lock });
  await settled(subject.env, subject.region.split(bytes("m"), CHILD, [21]));
  const child = subject.engine.internal(CHILD)?.record() ?? assert.fail("no child");
  return { ...(await stopped(subject)), child };
}

function group(groupId: number, peerId: number, truncatedIndex = 5): LoggedGroup {
  const place = { truncatedIndex, lastIndex: 100, hardState: { term: 5, vote: 0, commit: 5 } };
  return { groupId, lifecycle: { state: "live", peerId }, pendingInstall: undefined, ...place };
}

describe("the check of a stopped store's data", () => {
  it("finds nothing in a sound store, and says how much it has read", async () => {
    const { check, keysOf } = await filled();
    const checked = { regions: 2, kept: 0, rows: 7, chunks: keysOf("Lw").length };
    assert.deepEqual(await check([group(REGION, 11), group(CHILD, 21)]), { checked, findings: [] });
  });

  it("notices a changed bit at either end of any row of the engine @slow", async () => {
    const { rows, set, flip, found } = await filled();
    const kinds = new Set(rows.map(({ key }) => key.slice(0, key.startsWith("L") ? 2 : 1)));
    for (const kind of "La Lf Lm Lr Ls Lv Lw d k s".split(" ")) assert.ok(kinds.has(kind), `no row of kind ${kind}`);
    for (const { key, value } of rows) {
      for (const at of [0, -1]) {
        await flip(key, at);
        assert.notDeepEqual(await found(), [], `byte ${at} of ${JSON.stringify(key)}`);
        await set(key, value);
      }
    }
  });

  it("names the region, the count and the first keys of damaged rows, and goes on after each", async () => {
    const { flip, found } = await filled();
    for (const key of ["da", "db", "dc", "dd", "dx", "kl", "ss"]) await flip(key);
    assert.deepEqual(await found(), [
      "region 10: a value is damaged x4 a,b,c",
      "region 10: a lock is damaged x1 l",
      "region 20: a value is damaged x1 x",
      "region 20: a sequence is damaged x1 s",
    ]);
  });

  it("blames the store for what would keep it from starting, and still reads that region's rows", async () => {
    const { set, flip, found, keysOf } = await filled();
    await set(applyStateKey(REGION), undefined);
    await flip(keysOf("Ls").at(-1) ?? "");
    await flip("da");
    assert.deepEqual(await found([group(REGION, 11), group(CHILD, 21)]), [
      "store: the apply state of region 10 cannot be read (it is missing) x1",
      "store: a session of region 20 cannot be read (session record: checksum does not match) x1",
      "region 10: a value is damaged x1 a",
    ]);
  });

  it("finds a missing chunk, for each region that reads the changelog", async () => {
    const { set, found, keysOf } = await filled();
    await set(keysOf("Lw")[1] ?? "", undefined);
    assert.match((await found()).join("\n"), /^region 10: .*lacks a chunk.*\nregion 20: .*lacks a chunk.*$/);
  });

  it("finds rows of no region, unless they are about to be cleared, and rows of no kind", async () => {
    const { set, found } = await filled();
    await set(regionKey(CHILD), undefined);
    const sequence = "stray: a sequence belongs to no region x1 s";
    assert.deepEqual(await found(), ["stray: a value belongs to no region x1 x", sequence]);
    await set(pendingClearKey(1), encodeJsonRecord({ start: "t", end: "" }));
    await set("f?", bytes("?"));
    assert.deepEqual(await found(), [sequence, "stray: a row is of no kind that a store writes x1"]);
  });

  it("finds regions that overlap; a claim of one that has no data yet may", async () => {
    const { set, found, child } = await filled();
    const wider = { ...child, descriptor: { ...child.descriptor, start: "c" } };
    await set(regionKey(CHILD), encodeRegionRecord(wider));
    assert.deepEqual(await found(), ["store: regions 10 and 20 overlap x1 c"]);
    await set(regionKey(CHILD), encodeRegionRecord({ ...wider, awaitingSnapshot: true }));
    assert.deepEqual(await found(), []);
  });

  it("finds a batch that the engine has lost, and data that do not fit the log", async () => {
    const { set, found } = await filled();
    const groups = [group(REGION, 11, 90), group(CHILD, 21), group(30, 31)];
    assert.match(
      (await found(groups)).join("\n"),
      /^region 10: .*log begins after 90 x1\nregion 30: .*its data is gone x1$/,
    );
    await set(batchMarkerKey(4), undefined);
    assert.match((await found())[0] ?? "", /^region 10: the key-value engine lost batch 4/);
  });

  it("tells damage of retained data from that of a region", async () => {
    const subject = await openBeside({ stores: [1, 2] });
    await put(subject, "a", "1");
    await leave(subject);
    subject.answers.set(2, [subject.region.descriptor]);
    await subject.env.time.advance(15_000);
    const { check, flip, found, keysOf } = await stopped(subject);
    assert.deepEqual(await check(), { checked: { regions: 0, kept: 1, rows: 1, chunks: 0 }, findings: [] });
    await flip("da");
    assert.deepEqual(await found(), ["kept 1: a value is damaged x1 a"]);
    for (const key of [...keysOf("Lk"), "Lo"]) await flip(key);
    assert.match((await found()).join("\n"), /^store: the record of kept 1 [^]*\nstore: a record cannot be read /);
  });

  it("does not check what a newer build has written", async () => {
    const { set, check } = await filled();
    await set(FEATURE_LEVEL_KEY, withChecksum(Buffer.from([FEATURE_LEVEL + 1, 0, 0, 0])));
    assert.equal((await rejection(check())).code, "VERSION_UNSUPPORTED");
  });
});
