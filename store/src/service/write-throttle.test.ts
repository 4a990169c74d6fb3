import assert from "node:assert/strict";
import { TokenBucket } from "@rhea/common";
import { Command, CommandKind } from "@rhea/proto";
import { open, put, type Subject } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { StreamWriter } from "./stream-writer.js";
import { ALLOWANCE, WriteThrottle } from "./write-throttle.js";

const MB = 1_000_000;

function create() {
  const env = createVirtualEnv();
  const engine = { headroomBytes: Infinity };
  const regionLimit = () => ({ bytes: 100 * MB, keys: 1_000_000 });
  const writeThrottle = new WriteThrottle({ env, headroomBytes: () => engine.headroomBytes, regionLimit });
  const regionOf = (bytes: number, keys = 1) => ({
    size: { bytes, keys, isGuess: false },
    isLeader: true,
    descriptor: { epoch: { version: 1 } },
    proposals: { submit: ({ sink }: { sink: { command(): void } }) => sink.command() },
  });
  /** A client, which issues writes all at once, repeats rejected ones, and counts their outcomes. */
  const connect = () => {
    const writer = new StreamWriter({ writeThrottle } as never);
    return (region: unknown, count: number, bytes = MB / 10, kind: CommandKind = CommandKind.CMD_PUT) => {
      const seen = { started: 0, rejected: 0 };
      const error = (_id: number, { code }: { code: string }) => {
        assert.equal(code, "SERVER_BUSY");
        seen.rejected++;
        send();
      };
      const sink = { command: () => seen.started++, error, read: () => undefined };
      const command = Command.decode(Command.encode({ kind }).finish());
      const pending = { id: 0, sink, command, bytes: Buffer.alloc(bytes) };
      const send = (): void => writer.submit(region as never, pending, { confVer: 1, version: 1 });
      for (let n = 0; n < count; n++) send();
      return seen;
    };
  };
  return { time: env.time, engine, regionOf, connect, writeThrottle };
}

const assertNear = (actual: number, expected: number) =>
  assert.ok(Math.abs(actual - expected) <= 0.15 * expected, `${actual} is not about ${expected}`);

describe("the write throttle", () => {
  it("delays nothing while the engine keeps up and the region is within its limit", () => {
    const { connect, regionOf, writeThrottle } = create();
    assert.deepEqual([connect()(regionOf(99 * MB), 1_000).started, writeThrottle.delayedWrites], [1_000, 0]);
  });

  it("slows a heavy writer as the engine falls behind, but never stops it", async () => {
    const { connect, regionOf, engine, time } = create();
    engine.headroomBytes = 200 * MB;
    const heavy = connect()(regionOf(MB), 200);
    await time.advance(1_000);
    assertNear(heavy.started, 100);
    [engine.headroomBytes, heavy.started] = [0, 0];
    await time.advance(7_000);
    assertNear(heavy.started, 20);
    engine.headroomBytes = Infinity;
    await time.advance(10);
    assert.ok(heavy.started > 90);
  });

  it("lets light writers, small writes and deletes pass", () => {
    const { connect, regionOf, engine } = create();
    engine.headroomBytes = 0;
    const [heavy, region] = [connect(), regionOf(200 * MB)];
    assert.equal(heavy(region, 100).started, 1);
    const passed = [
      connect()(region, 20, 2_000),
      heavy(region, 20, 200),
      heavy(region, 20, MB, CommandKind.CMD_DELETE_LIST),
    ];
    assert.deepEqual(
      passed.map(({ started }) => started),
      [20, 20, 20],
    );
  });

  it("slows only the region that is over its limit of bytes or keys", async () => {
    const { connect, regionOf, time } = create();
    const send = connect();
    const [byBytes, byKeys] = [send(regionOf(170 * MB), 200), send(regionOf(MB, 2_000_000), 200)];
    assert.equal(send(regionOf(MB), 200).started, 200);
    await time.advance(1_000);
    assertNear(byBytes.started, 100);
    assertNear(byKeys.started, 10);
  });

  it("gives up on a split that does not come", async () => {
    const { connect, regionOf, time } = create();
    const heavy = connect()(regionOf(900 * MB), 50, MB);
    await time.advance(29_000);
    assertNear(heavy.started, 30);
    await time.advance(2_000);
    assert.equal(heavy.started, 50);
  });

  it("rejects a write before its client would suspect the leader", async () => {
    const { connect, regionOf, time } = create();
    const heavy = connect()(regionOf(200 * MB), 10, MB);
    await time.advance(400);
    assert.deepEqual(heavy, { started: 1, rejected: 9 });
  });
});

describe("a store's write throttle", () => {
  const causes: Record<string, (subject: Subject) => unknown> = {
    "its engine has no headroom": ({ kv }) => (kv.headroomBytes = () => 0),
    "unflushed writes pile up": (subject) => {
      subject.kv.hold();
      return put(subject, "a", "v".repeat(0.3 * MB));
    },
    "a region exceeds PD's limit": async (subject) => {
      subject.engine.sizeChecker.limit = { bytes: 4_096, keys: 100 };
      await put(subject, "a", "v".repeat(8_000));
      await subject.env.time.advance(2_000);
    },
  };
  for (const [name, cause] of Object.entries(causes)) {
    it(`starts when ${name}`, async () => {
      const subject = await open({ limits: { overlayBytes: MB } });
      const admitsBurst = () =>
        [MB, MB].every((bytes) =>
          subject.engine.writeThrottle.admits(subject.internal, bytes, new TokenBucket(ALLOWANCE)),
        );
      assert.equal(admitsBurst(), true);
      await cause(subject);
      assert.equal(admitsBurst(), false);
    });
  }
});
