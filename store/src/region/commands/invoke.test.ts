import assert from "node:assert/strict";
import { FEATURE_LEVEL, Command, CommandKind, decodeLoggedCommand, toBytes, type CommandInit } from "@rhea/proto";
import { execute, open, openAtLevel, restart } from "../../testing/test-engine.js";
import { checkCommand } from "./table.js";

const INVOKE = { kind: CommandKind.CMD_INVOKE, key: Buffer.from("k"), handler: "refresh" };
const commandOf = (init: CommandInit) => Command.decode(toBytes(Command, { ...INVOKE, ...init }));

describe("CMD_INVOKE", () => {
  it("has no handler in an entry of an earlier level", () => {
    const handlerAt = (level: number) => decodeLoggedCommand(toBytes(Command, INVOKE), level).handler;
    assert.deepEqual([handlerAt(11), handlerAt(12)], ["", "refresh"]);
  });

  it("reaches the listener once for all retries, and again if a crash makes the store replay it", async () => {
    const seen: string[] = [];
    const invocations = { onInvoked: ({ name }: { name: string }) => seen.push(name), onMissed: () => assert.fail() };
    const subject = await openAtLevel(FEATURE_LEVEL, { invocations, limits: { batchMs: 200 } });
    const session = { clientId: Buffer.alloc(16, 7), seq: 1, issuedAt: subject.env.clock.wallMs() };
    const { revision } = subject.internal;
    for (const _ of ["first attempt", "retry"]) await execute(subject, { ...INVOKE, ...session });
    assert.deepEqual([seen, subject.internal.revision], [["refresh"], revision]);
    // Its applied index has not reached the engine yet.
    const recovered = await open({ ...subject, invocations });
    await recovered.env.time.advance(1_000);
    assert.deepEqual(seen, ["refresh", "refresh"]);
    await restart(Object.assign(recovered, { invocations }));
    await recovered.env.time.advance(1_000);
    assert.equal(seen.length, 2);
  });

  it("is checked before it enters the log", () => {
    checkCommand(commandOf({ value: Buffer.alloc(64 << 10) }), 0);
    const cases: [CommandInit, RegExp][] = [
      [{ handler: "" }, /must begin with a letter/],
      [{ handler: "a\nb" }, /must begin with a letter/],
      [{ key: Buffer.alloc(0) }, /key/],
      [{ value: Buffer.alloc((64 << 10) + 1) }, /at most 65536/],
      [{ ttlMs: 1 }, /TTL/],
      [{ kind: CommandKind.CMD_DELETE }, /fields of another kind/],
    ];
    for (const [init, message] of cases) assert.throws(() => checkCommand(commandOf(init), 0), message);
  });
});
