import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { Command, toBytes, CommandKind, FEATURE_LEVEL, LIMITS, ReadKind, type CommandInit } from "@rhea/proto";
import { encodeEntry } from "../format/entry.js";
import { sessionKey } from "../format/keys.js";
import {
  bytes,
  execute,
  get,
  open,
  openAtLevel,
  put,
  refused,
  restart,
  settled,
  type Subject,
} from "../testing/test-engine.js";
import type { RegionSessions } from "../sessions/region-sessions.js";
import { RegionTime } from "./region-time.js";

const exchange = ({ env }: Subject, client: number, value = "new") => ({
  kind: CommandKind.CMD_GET_AND_PUT,
  key: bytes("k"),
  value: bytes(value),
  clientId: Buffer.alloc(16, client),
  seq: 1,
  lowestOutstanding: 1,
  issuedAt: env.clock.wallMs(),
});

describe("what a region remembers of its clients", () => {
  it("goes after a quarter of an hour without a write, and a late repetition is refused, also after a restart", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, engine } = subject;
    const command = exchange(subject, 1);
    await execute(subject, command);
    await put(subject, "k", "later");
    await env.time.advance(600_000);
    assert.equal((await execute(subject, command)).value, null);
    await env.time.advance(302_000);
    assert.equal(engine.sessionBytes, 0);
    const restarted = await restart(subject);
    assert.equal(restarted.engine.sessionBytes, 0);
    await refused(execute(restarted, command), "SESSION_EXPIRED");
    assert.equal(await get(restarted, "k"), "later");
  });

  it("has large results for 20 s and up to 32 MiB; without its result a repetition is still not applied @slow", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    for (let client = 1; client < 12; client++) await execute(subject, exchange(subject, client, "x".repeat(5 << 20)));
    const last = exchange(subject, 12);
    for (let i = 0; i < 2; i++) assert.equal((await execute(subject, last)).value?.length, 5 << 20);
    assert.ok(subject.engine.sessionBytes < 32 << 20);
    await subject.env.time.advance(21_000);
    assert.ok(subject.engine.sessionBytes < 10_000);
    assert.match((await refused(execute(subject, last), "SESSION_EXPIRED")).message, /was applied/);
  });

  it("keeps a client whose clock is ahead until that time has passed, so that right clocks are never too old", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await execute(subject, { ...exchange(subject, 1), issuedAt: subject.env.clock.wallMs() + 1_000_000 });
    await subject.env.time.advance(902_000);
    assert.ok((await execute(subject, exchange(subject, 2))).applied);
    await subject.env.time.advance(902_000);
    assert.equal(subject.engine.sessionBytes, 0);
  });

  it("is stored again for tiny commands only so often, which holds up no client that acknowledges @slow", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, internal } = subject;
    const send = async (client: number, seq: number, lowestOutstanding: number, kind: CommandKind) => {
      const encoded = Command.encode({ ...exchange(subject, client), seq, lowestOutstanding, kind }).finish();
      let outcome = "";
      const error = (_: number, { code }: RheaError) => (outcome = code);
      const sink = { command: () => (outcome = "ok"), read: () => assert.fail(), error };
      const pending = { id: 0, sink, command: Command.decode(encoded), bytes: encoded, user: 7 };
      internal.proposals.submit(pending, undefined);
      await env.time.settle();
      return outcome;
    };
    await put(subject, "k", "x".repeat(250_000));
    let seq = 1;
    while (seq <= 8) await send(1, seq++, 1, CommandKind.CMD_PUT_IF_ABSENT);
    while (seq < 100 && (await send(1, seq, 1, CommandKind.CMD_NOOP)) === "ok") seq++;
    assert.deepEqual([seq, await send(1, seq, 1, CommandKind.CMD_NOOP)], [22, "SERVER_BUSY"]);
    for (let other = 1; other < 50; other++)
      assert.equal(await send(2, other, Math.max(1, other - 4), CommandKind.CMD_PUT_IF_ABSENT), "ok");
    assert.equal(await send(1, seq, 1, CommandKind.CMD_NOOP), "SERVER_BUSY");
    await env.time.advance(1_000);
    assert.equal(await send(1, seq++, 1, CommandKind.CMD_NOOP), "ok");
    assert.equal(await send(1, seq, seq, CommandKind.CMD_NOOP), "ok");
  });

  it("goes to the next batch unencoded, so that the batch can take its time", async () => {
    const { internal } = await open();
    (internal.sessions as RegionSessions).takeDirty = () =>
      new Map([["client", () => assert.fail("it was encoded at once")]]);
    const records = new Map<string, unknown>();
    internal.collect((key, record) => records.set(key, record));
    assert.equal(typeof records.get(sessionKey(internal.regionId, "client")), "function");
  });

  it("takes no command from the far future, and says which time would do", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { details } = await refused(
      execute(subject, { ...exchange(subject, 1), issuedAt: 2 ** 50 }),
      "SESSION_EXPIRED",
    );
    assert.equal((await execute(subject, { ...exchange(subject, 1), issuedAt: details.issueAt })).value, null);
  });

  it("says for how long it has forgotten nothing, which a restart and an expiry reset", async () => {
    let subject = await openAtLevel(FEATURE_LEVEL);
    const rememberedMs = async (): Promise<number | undefined> =>
      (await refused(execute(subject, { ...exchange(subject, 9), issuedAt: 2 ** 50 }), "SESSION_EXPIRED")).details
        .rememberedMs;
    await execute(subject, exchange(subject, 1));
    await subject.env.time.advance(5_000);
    assert.equal(await rememberedMs(), 5_000);
    subject = await restart(subject);
    await subject.env.time.advance(3_000);
    await execute(subject, { kind: CommandKind.CMD_EXPIRE_SESSIONS, step: 60_000 });
    assert.equal(await rememberedMs(), 3_000);
    await execute(subject, { kind: CommandKind.CMD_EXPIRE_SESSIONS, step: 1 });
    await subject.env.time.advance(700);
    assert.equal(await rememberedMs(), 700);
  });

  it("includes an idempotency key for 12 to 13 minutes, whatever its date", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const command = { ...exchange(subject, 1), issuedAt: 2 ** 47, idempotency: { fingerprint: Buffer.alloc(8) } };
    await execute(subject, command);
    await subject.env.time.advance(720_000);
    assert.equal((await execute(subject, command)).repeated, true);
    await subject.env.time.advance(62_000);
    assert.equal(subject.engine.idempotencyKeyBytes, 0);
  });

  it("answers the repeat of an applied write while a full disk refuses new ones", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const commands = [
      exchange(subject, 1, "a"),
      { ...exchange(subject, 2, "b"), idempotency: { fingerprint: Buffer.alloc(8) } },
    ];
    for (const command of commands) await execute(subject, command);
    subject.env.disk.space = async () => ({ freeBytes: 1 << 20, totalBytes: 2 ** 40 });
    await subject.env.time.advance(1_000);
    await refused(execute(subject, exchange(subject, 3)), "DISK_FULL");
    for (const [at, command] of commands.entries()) assert.equal((await execute(subject, command)).revision, at + 1);
  });

  it("ages while its leader is busy: the time that entries take on their way counts", () => {
    let nowMs = 0;
    const time = new RegionTime({ monotonicMs: () => nowMs, wallMs: () => 0 }, 1_000);
    while (nowMs < 500) {
      const timestamp = time.now();
      nowMs += 5;
      time.advance(timestamp, true);
    }
    assert.equal(time.now(), 1_500);
  });
});

describe("one entry", () => {
  it("refuses the commands that read beyond its limit, and takes a later put", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "k", "x".repeat(3 << 20));
    const { CMD_PUT_IF_ABSENT: look, CMD_PUT } = CommandKind;
    const calls = [look, look, look, CMD_PUT].map((kind) =>
      subject.region.execute({ kind, key: bytes("k"), value: bytes("") }).then(
        () => "ok",
        (error: unknown) => RheaError.from(error).code,
      ),
    );
    assert.equal((await settled(subject.env, Promise.all(calls))).join(" "), "ok PROPOSAL_DROPPED PROPOSAL_DROPPED ok");
  });

  for (const [featureLevel, isWritten] of [
    [2, true],
    [3, false],
  ] as const)
    it(`of stored level ${featureLevel} has ${isWritten ? "no" : "a"} limit on what it reads`, async () => {
      const subject = await openAtLevel(FEATURE_LEVEL);
      await put(subject, "k", "x".repeat(3 << 20));
      const commands = ["k", "z"].map((key) =>
        toBytes(Command, { kind: CommandKind.CMD_PUT_IF_ABSENT, key: bytes(key), value: bytes("") }),
      );
      const data = encodeEntry({ timestamp: 1, ...subject.region.descriptor.epoch, featureLevel, commands });
      subject.internal.requireNode().apply({ data });
      await subject.env.time.advance(100);
      assert.equal(subject.internal.context.overlay.get("dz") !== undefined, isWritten);
    });

  it("takes any number of compares with one large value", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "k", "x".repeat(3 << 20));
    const compare = { kind: CommandKind.CMD_COMPARE_AND_PUT, key: bytes("k"), expect: bytes("other") };
    const results = await settled(
      subject.env,
      Promise.all(Array.from({ length: 100 }, () => subject.region.execute(compare))),
    );
    assert.ok(results.every(({ applied }) => !applied));
  });

  it("with the longest list takes many turns, and none of them sees a part of it @slow", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, region } = subject;
    const entries = Array.from({ length: LIMITS.writtenKeys + 1 }, (_, i) => ({
      key: bytes(`k${i}`),
      value: bytes("v"),
    }));
    await refused(execute(subject, { kind: CommandKind.CMD_PUT_LIST, entries }), "BATCH_TOO_LARGE");
    const seen: number[] = [];
    const look = (): void => {
      seen.push(["k1", `k${LIMITS.writtenKeys}`].filter((key) => region.getLocal(bytes(key))).length);
      if (seen.at(-1) === 0 && seen.length < 100) env.scheduler.nextTurn(look);
    };
    look();
    await execute(subject, { kind: CommandKind.CMD_PUT_LIST, entries: entries.slice(1) });
    assert.ok(seen.length > 16);
    assert.equal(seen.at(-1), 2);
  });
});

describe("a region", () => {
  /** Submits commands in one turn, each as its user, and says which were applied. */
  function submit(
    { env, internal }: Subject,
    commands: readonly (readonly [number, CommandInit])[],
  ): Promise<boolean[]> {
    const calls = commands.map(
      ([user, init]) =>
        new Promise<boolean>((resolve) => {
          const encoded = Command.encode(init).finish();
          const sink = { command: () => resolve(true), read: () => undefined, error: () => resolve(false) };
          internal.proposals.submit({ id: 0, sink, user, command: Command.decode(encoded), bytes: encoded }, undefined);
        }),
    );
    return settled(env, Promise.all(calls));
  }

  for (const [what, command, most] of [
    ["deletions of ranges", { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("a") }, 4],
    [
      "lists of 1,024 keys",
      { kind: CommandKind.CMD_DELETE_LIST, entries: Array.from({ length: 1_024 }, () => ({ key: bytes("a") })) },
      16,
    ],
  ] as const) {
    it(`takes ${most} ${what} of one user at a time, and another's beside them`, async () => {
      const subject = await openAtLevel(FEATURE_LEVEL);
      for (let round = 0; round < 2; round++) {
        const applied = await submit(
          subject,
          Array.from({ length: 30 }, (_, i) => [i < 29 ? 7 : 8, command]),
        );
        assert.deepEqual([applied.filter(Boolean).length, applied.at(-1)], [most + 1, true]);
      }
    });
  }

  it("refuses nobody for the large values that another user looks at", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "a", "x".repeat(3 << 20));
    const look = (key: string) => ({ kind: CommandKind.CMD_PUT_IF_ABSENT, key: bytes(key), value: bytes("") });
    assert.deepEqual(
      await submit(subject, [
        [7, look("a")],
        [8, look("z")],
        [7, look("a")],
      ]),
      [true, true, false],
    );
  });

  it("repeats 2 MiB of remembered results for one entry", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "k", "x".repeat(250_000));
    const applied = await submit(
      subject,
      Array.from({ length: 100 }, () => [7, exchange(subject, 1)]),
    );
    assert.equal(applied.filter(Boolean).length, 10);
  });

  it("reads the keys of one request or entry in their order", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, kv, region } = subject;
    const read = kv.get.bind(kv);
    let order = "";
    kv.get = (key) => {
      order += key.slice(1);
      return read(key);
    };
    const keys = ["a", "c", "b"].map(bytes);
    await settled(env, region.read({ kind: ReadKind.READ_MULTI_GET, keys }));
    await settled(
      env,
      Promise.all(keys.map((key) => region.execute({ kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: key }))),
    );
    await execute(subject, { kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries: keys.map((key) => ({ key })) });
    assert.equal(order, "abc" + "bca" + "abc");
  });
});
