import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { FEATURE_LEVEL, ClientHello, Command, CommandKind, Raise, toBytes, type RaiseInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { admitCommand, isRestoreClient } from "../service/admit.js";
import { permissionsOf } from "../service/grants.js";
import {
  bytes,
  execute,
  openAtLevel,
  put,
  refused,
  restart,
  sendSnapshot,
  settled,
  type Subject,
} from "../testing/test-engine.js";
import { digestState } from "./verify/digest.js";
import { pinState } from "./pinned-state.js";

const raise = (subject: Subject, request: RaiseInit) =>
  execute(subject, { kind: CommandKind.CMD_RAISE, value: toBytes(Raise, request) });
const take = async (subject: Subject, name: string) =>
  (await execute(subject, { kind: CommandKind.CMD_GET_SEQUENCE, key: bytes(name), step: 1 })).sequenceStart;

describe("raising a region's counters", () => {
  it("adds margins once and lowers nothing, also after a restart", async () => {
    const before = await openAtLevel(FEATURE_LEVEL);
    await take(before, "used");
    const request = { revision: 2 ** 51, sequenceMargin: 100 };
    await raise(before, request);
    const subject = await restart(before);
    await raise(subject, request);
    await raise(subject, { revision: 5, sequenceFloor: 5 });
    assert.equal((await put(subject, "k", "v")).revision, 2 ** 51 + 1);
    assert.deepEqual([await take(subject, "used"), await take(subject, "new")], [101, 100]);
  });

  it("carries the sequence floor in snapshots", async () => {
    const [ahead, behind] = [await openAtLevel(FEATURE_LEVEL), await openAtLevel(FEATURE_LEVEL)];
    await raise(ahead, { sequenceFloor: 70 });
    const land = await settled(ahead.env, sendSnapshot(ahead.internal, behind));
    await settled(behind.env, land(behind.internal));
    assert.equal(behind.internal.sequenceFloor, 70);
  });

  it("includes the sequence floor in the replica's digest", async () => {
    const digestAt = async (sequenceFloor: number) => {
      const subject = await openAtLevel(FEATURE_LEVEL);
      await raise(subject, { sequenceFloor });
      await settled(subject.env, subject.internal.context.overlay.flush());
      const state = await pinState(subject.internal);
      return (
        await settled(
          subject.env,
          digestState(state, () => Promise.resolve()),
        )
      ).parts.counters;
    };
    assert.equal(await digestAt(1), await digestAt(1));
    assert.notEqual(await digestAt(1), await digestAt(2));
  });

  it("refuses malformed and excessive numbers before the log", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { appliedIndex } = subject.internal;
    for (const request of [{ revision: 2 ** 51 + 1 }, { sequenceMargin: 1 }])
      await refused(raise(subject, request), "INVALID_ARGUMENT");
    await refused(execute(subject, { kind: CommandKind.CMD_RAISE, value: bytes("\x08") }), "INVALID_ARGUMENT");
    for (const value of [bytes("1"), Buffer.alloc(8, 0xff)]) {
      const entries = [{ key: bytes("a"), value }];
      await refused(execute(subject, { kind: CommandKind.CMD_RAISE_SEQUENCES, entries }), "INVALID_ARGUMENT");
    }
    assert.equal(subject.internal.appliedIndex, appliedIndex);
  });

  it("is for administrators only, as is passing the restore gate", () => {
    const options = {
      permissionsOf: () => permissionsOf([{ prefix: "", access: "write" }]),
    } as unknown as StoreEngineOptions;
    const hello = ClientHello.decode(toBytes(ClientHello, { forRestore: true }));
    for (const role of ["admin", "client", "store"]) {
      const caller = { clusterId: 1, role, name: "ada" };
      assert.equal(isRestoreClient(hello, caller, options), role === "admin");
      for (const kind of [CommandKind.CMD_RAISE, CommandKind.CMD_RAISE_SEQUENCES])
        assert.equal(admitCommand(toBytes(Command, { kind }), caller, options) instanceof RheaError, role !== "admin");
    }
  });
});
