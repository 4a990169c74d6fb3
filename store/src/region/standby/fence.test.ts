import assert from "node:assert/strict";
import { RheaError, encodeRowBlock, type RowChange } from "@rhea/common";
import { FEATURE_LEVEL, Command, CommandKind, Fence, FenceMode, Mirror, Raise, Read, ReadKind } from "@rhea/proto";
import { toBytes, type FenceInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../../base/api.js";
import { admitCommand, refusalOfRead } from "../../service/admit.js";
import { permissionsOf } from "../../service/grants.js";
import { bytes, execute, get, openAtLevel, put, refused, restart, sendSnapshot } from "../../testing/test-engine.js";
import { settled, type Subject } from "../../testing/test-engine.js";

const fence = (subject: Subject, init: FenceInit) =>
  execute(subject, { kind: CommandKind.CMD_FENCE, value: toBytes(Fence, init) });
const row = (key: string, value: string, expiresAtMs = Infinity): RowChange => ({
  kind: "put",
  key,
  value: bytes(value),
  expiresAtMs,
});
const mirror = (subject: Subject, generation: number, ...rows: RowChange[]) =>
  execute(subject, {
    kind: CommandKind.CMD_MIRROR,
    value: toBytes(Mirror, { generation, revision: 100, block: encodeRowBlock(rows) }),
  });

async function standby(): Promise<Subject> {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await fence(subject, { generation: 5, mode: FenceMode.FENCE_MIRROR });
  return subject;
}

describe("a region's fence", () => {
  it("stops a write that was queued before it was applied, and survives a restart", async () => {
    const before = await openAtLevel(FEATURE_LEVEL);
    await Promise.all([
      fence(before, { generation: 1, mode: FenceMode.FENCE_CLOSED }),
      refused(put(before, "k", "v"), "SERVER_BUSY"),
    ]);
    const subject = await restart(before);
    await refused(get(subject, "k"), "SERVER_BUSY");
    await refused(mirror(subject, 1, row("dk", "v")), "OPERATION_REFUSED");
    await fence(subject, { generation: 2 });
    assert.equal(await get(subject, "k"), undefined);
  });

  it("travels in snapshots, with the record", async () => {
    const [ahead, behind] = [await standby(), await openAtLevel(FEATURE_LEVEL)];
    await fence(ahead, { generation: 6, expectedGeneration: 5, record: "a" });
    const land = await settled(ahead.env, sendSnapshot(ahead.internal, behind));
    await settled(behind.env, land(behind.internal));
    assert.deepEqual(behind.internal.fence, { generation: 6, mode: FenceMode.FENCE_MIRROR, record: "a" });
  });

  it("refuses the commands of an earlier generation", async () => {
    const subject = await standby();
    assert.equal((await mirror(subject, 7, row("dk", "new"))).revision, 101);
    await refused(mirror(subject, 6, row("dk", "old")), "OPERATION_REFUSED");
    await refused(fence(subject, { generation: 6 }), "OPERATION_REFUSED");
    await refused(fence(subject, { generation: 9, expectedGeneration: 6, record: "" }), "OPERATION_REFUSED");
    await fence(subject, { generation: 8 });
    assert.equal(await get(subject, "k"), "new");
  });

  it("counts a mirrored TTL from its entry, and sweeps nothing", async () => {
    const subject = await standby();
    const { revision } = await mirror(subject, 5, row("dlong", "1", 60_000), row("dshort", "1", 1_000));
    await subject.env.time.advance(5_000);
    assert.equal(subject.internal.revision, revision);
    await fence(subject, { generation: 6 });
    assert.deepEqual([await get(subject, "long"), await get(subject, "short")], ["1", undefined]);
  });

  it("takes no more rows after a forced recovery has raised the counters", async () => {
    const subject = await standby();
    await execute(subject, { kind: CommandKind.CMD_RAISE, value: toBytes(Raise, { revision: 9 }) });
    await refused(mirror(subject, 5, row("dk", "v")), "OPERATION_REFUSED");
  });

  it("refuses rows that could not be applied", async () => {
    const subject = await standby();
    const range: RowChange = { kind: "deleteRange", start: "da", end: "db" };
    for (const bad of [row("Lf", "1"), row("kname", "no lock"), row("dk", "v", -1), range])
      await refused(mirror(subject, 5, bad), "INVALID_ARGUMENT");
    await refused(mirror(subject, 5, row("e\xff\xffetcd/a/m", "")), "NOT_FOUND");
  });

  it("is for administrators only", () => {
    const options = {
      permissionsOf: () => permissionsOf([{ prefix: "", access: "write" }]),
    } as unknown as StoreEngineOptions;
    const user = { role: "client", name: "app", clusterId: 1 } as const;
    const results = [
      ...[CommandKind.CMD_FENCE, CommandKind.CMD_MIRROR].map((kind) =>
        admitCommand(toBytes(Command, { kind }), user, options),
      ),
      ...[ReadKind.READ_FENCE, ReadKind.READ_ROWS].map((kind) =>
        refusalOfRead(Read.decode(toBytes(Read, { kind })), user, options),
      ),
    ];
    for (const result of results) assert.equal(result instanceof RheaError && result.code, "PERMISSION_DENIED");
  });
});
