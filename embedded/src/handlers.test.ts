import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { HandlerQueue } from "./handlers.js";

function setUp() {
  const time = new VirtualTime();
  const [seen, logged]: [string[], string[]] = [[], []];
  const log = (level: string, message: string) => void logged.push(`${level}: ${message}`);
  const queue = new HandlerQueue<string>(
    {
      handlers: {
        note: ({ key }, kv) => seen.push(`${kv} ${String(key)}`),
        slow: () => new Promise((resolve) => time.scheduler.setTimer(100, () => resolve(seen.push("slow")))),
        hangs: () => new Promise(() => undefined),
        throws() {
          throw Object.create(null);
        },
        rejects: () => Promise.reject(new Error("no")),
      },
      onInvocationsMissed: ({ start, end }) => seen.push(`missed ${String(start)} ${String(end)}`),
    },
    { clock: time.clock, scheduler: time.scheduler, logger: { ...silentLogger, isEnabled: () => true, log } },
  );
  const invoke = (name: string, key = "k", bytes = 0) =>
    queue.onInvoked({ name, key: Buffer.from(key), args: Buffer.alloc(bytes) });
  return { time, queue, seen, logged, invoke };
}

describe("HandlerQueue", () => {
  it("runs nothing during apply or before the start, and then everything in order", async () => {
    const { time, queue, seen, invoke } = setUp();
    invoke("slow");
    queue.onMissed({ start: Buffer.from("a"), end: undefined });
    await time.advance(1_000);
    queue.start("kv");
    invoke("note");
    assert.deepEqual(seen, []);
    await time.advance(1_000);
    assert.deepEqual(seen, ["slow", "missed a undefined", "kv k"]);
  });

  it("logs and counts handlers that fail or are unknown, and goes on", async () => {
    const { time, queue, seen, logged, invoke } = setUp();
    queue.start("kv");
    for (const name of ["throws", "rejects", "toString", "note"]) invoke(name);
    await time.advance(1);
    assert.deepEqual([seen, queue.counts], [["kv k"], { ok: 1, failed: 2, unknown: 1, dropped: 0 }]);
    assert.deepEqual(logged, [
      "warn: skipped an invocation: this node has no such handler",
      "error: a handler failed",
      "error: a handler failed",
    ]);
  });

  it("waits 10 s for a handler that hangs", async () => {
    const { time, queue, seen, logged, invoke } = setUp();
    queue.start("kv");
    invoke("hangs");
    invoke("note");
    await time.advance(9_999);
    assert.deepEqual(seen, []);
    await time.advance(2);
    assert.deepEqual(seen, ["kv k"]);
    assert.match(logged.join(), /has not finished/);
  });

  for (const [count, bytes] of [
    [10_001, 0],
    [256, 64 << 10],
  ] as const)
    it(`replaces a backlog of ${count} invocations of ${bytes} bytes with a notice`, async () => {
      const { time, queue, seen, invoke } = setUp();
      for (let i = 0; i < count; i++) invoke("note", "old", bytes);
      invoke("note", "new", bytes);
      queue.start("kv");
      await time.advance(1);
      assert.deepEqual([seen, queue.counts.dropped], [["missed undefined undefined", "kv new"], count]);
    });

  it("starts no handler once it is closed", async () => {
    const { time, queue, seen, logged, invoke } = setUp();
    queue.start("kv");
    invoke("hangs");
    invoke("note");
    await time.advance(1);
    queue.close();
    invoke("note");
    await time.advance(60_000);
    assert.deepEqual([seen, logged], [[], []]);
  });

  it("logs where a handler failed, but not the message, which may quote keys and values", async () => {
    const time = new VirtualTime();
    const logged: Record<string, unknown>[] = [];
    const logger = {
      ...silentLogger,
      isEnabled: () => true,
      log: (_l: string, _m: string, fields = {}) => void logged.push(fields),
    };
    const handlers = {
      parsePrice: () => JSON.parse("secret") as unknown,
      readPrice() {
        throw new RheaError("UNAVAILABLE", 'get "a\n    at secret": timed out');
      },
      throwText() {
        throw "secret" as unknown;
      },
    };
    const queue = new HandlerQueue({ handlers }, { clock: time.clock, scheduler: time.scheduler, logger });
    queue.start("kv");
    for (const name of Object.keys(handlers)) {
      queue.onInvoked({ name, key: Buffer.from("secret"), args: Buffer.from("secret") });
      await time.advance(60_000);
    }
    assert.deepEqual(
      logged.map(({ error, code, stack }) => [error, code, /\w+Price/.exec(String(stack))?.[0]]),
      [
        ["SyntaxError", undefined, "parsePrice"],
        ["RheaError", "UNAVAILABLE", "readPrice"],
        ["string", undefined, undefined],
      ],
    );
    assert.doesNotMatch(JSON.stringify(logged), /secret/);
  });
});
