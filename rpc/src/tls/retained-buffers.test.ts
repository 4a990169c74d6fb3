import assert from "node:assert/strict";
import { RetainedBuffers } from "./retained-buffers.js";

const MIB = 1 << 20;

/** Connections that have each written `mib` at once. */
function afterWrites(count: number, mib: number) {
  let nowMs = 0;
  let timer: { readonly atMs: number; readonly run: () => void } | undefined;
  const buffers = new RetainedBuffers(
    { monotonicMs: () => nowMs, wallMs: () => nowMs },
    {
      setTimer: (delayMs, run) => {
        timer = { atMs: nowMs + delayMs, run };
        return { cancel: () => (timer = undefined) };
      },
      nextTurn: () => assert.fail("no turn is needed"),
    },
    (why) => assert.match(why, /keep \d+ MiB/),
  );
  const ended: number[] = [];
  const connections = Array.from({ length: count }, (_, i) => ({ destroy: () => void ended.push(i) }));
  const write = (i: number, bytes: number) => buffers.onWrite(connections[i] ?? assert.fail(), bytes);
  const pass = (ms: number): void => {
    nowMs += ms;
    if (timer !== undefined && timer.atMs <= nowMs) timer.run();
  };
  for (let i = 0; i < count; i++) write(i, mib * MIB);
  return { buffers, connections, ended, write, pass };
}

describe("the buffers that TLS keeps for an owner", () => {
  it("never exceed 256 MiB: the oldest go first", () => {
    assert.deepEqual(afterWrites(66, 4).ended, [0, 1]);
  });

  it("count twice for a connection whose writes grow", () => {
    const { ended, write } = afterWrites(40, 4);
    for (let i = 20; i < 40; i++) write(i, 5 * MIB);
    assert.deepEqual(ended, [0]);
  });

  it("shrink to 32 MiB after 20 s without use, and a small write is no use", () => {
    const { ended, write, pass } = afterWrites(10, 4);
    pass(19_000);
    write(0, 2 * MIB);
    write(1, MIB);
    assert.deepEqual(ended, []);
    pass(1_000);
    assert.deepEqual(ended, [1, 2]);
  });

  it("do not count connections that have ended, or that write little", () => {
    const closed = afterWrites(10, 4);
    for (const connection of closed.connections.slice(8)) closed.buffers.forget(connection);
    for (const { ended, pass } of [closed, afterWrites(4_000, 1 / 32)]) {
      pass(60_000);
      assert.deepEqual(ended, []);
    }
  });
});
