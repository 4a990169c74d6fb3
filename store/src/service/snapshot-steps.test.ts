import assert from "node:assert/strict";
import {
  FEATURE_LEVEL,
  CommandKind,
  ReadCut,
  ReadKind,
  SnapshotStep,
  toBytes,
  type ReadCutPartInit,
} from "@rhea/proto";
import { REGION, bytes, execute, openAtLevel } from "../testing/test-engine.js";
import { serveUsers } from "../testing/test-users.js";

const { READ_SCAN, READ_SNAPSHOT } = ReadKind;
const range = (start: string, end: string) => ({ key: bytes(start), endKey: bytes(end) });

async function openStore() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await execute(subject, { kind: CommandKind.CMD_PUT, key: bytes("x1"), value: bytes("old") });
  const users = serveUsers(subject, ({ read }) => String(read?.stamps?.[0]?.pinId ?? read?.entries?.[0]?.value));
  const ask = async (read: object, name?: string) => (await users.ask([read], name)).heard[0]?.slice(2);
  return { subject, ask, grants: users.grants };
}

describe("the snapshot steps that a store serves", () => {
  it("give a pin only to its user, within its range, and while the grant lasts", async () => {
    const { subject, ask, grants } = await openStore();
    const scan = { kind: READ_SCAN, ...range("x1", "x5") };
    const pinIds = [Number(await ask({ ...scan, snapshot: { step: SnapshotStep.SNAPSHOT_PIN } }))];
    await execute(subject, { kind: CommandKind.CMD_DELETE, key: bytes("x1") });
    const read = { ...scan, snapshot: { step: SnapshotStep.SNAPSHOT_READ_PINNED, pinIds } };
    await ask({ kind: READ_SNAPSHOT, snapshot: { step: SnapshotStep.SNAPSHOT_RELEASE, pinIds } }, "other");
    assert.equal(await ask(read), "old");
    assert.equal(await ask(read, "other"), "SNAPSHOT_EXPIRED");
    assert.equal(await ask({ ...read, ...range("x1", "x6") }), "INVALID_ARGUMENT");
    grants.length = 0;
    assert.equal(await ask(read), "PERMISSION_DENIED");
    assert.equal(await ask({ ...read, kind: READ_SNAPSHOT }), "INVALID_ARGUMENT");
  });

  it("refuse a cut that is malformed, out of order or beyond the grants", async () => {
    const { subject, ask } = await openStore();
    const region = { storeId: 1, regionId: REGION, version: subject.region.descriptor.epoch.version };
    const send = (cut: Uint8Array) => ask({ kind: READ_SNAPSHOT, snapshot: { step: SnapshotStep.SNAPSHOT_CUT, cut } });
    const cut = (...parts: ReadCutPartInit[]) =>
      send(toBytes(ReadCut, { parts: parts.map((part) => ({ ...region, ...part })) }));
    assert.equal(await cut(range("x1", "x2")), "0");
    assert.equal(await cut(range("x1", "x2"), { keys: [bytes("y")] }), "PERMISSION_DENIED");
    assert.equal(await cut(range("x3", "x4"), { ...range("x1", "x2"), regionId: 99 }), "INVALID_ARGUMENT");
    assert.equal(await cut(range("x1", "x2"), range("x3", "x4")), "INVALID_ARGUMENT");
    assert.equal(await send(Buffer.from([10, 200])), "INVALID_ARGUMENT");
  });
});
