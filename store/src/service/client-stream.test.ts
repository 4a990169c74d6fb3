import assert from "node:assert/strict";
import {
  Command,
  CommandKind,
  FEATURE_LEVEL,
  KvRequests,
  ReadKind,
  type KvOperationInit,
  type KvResponsesInit,
} from "@rhea/proto";
import type { StoreEngineOptions } from "../engine/api.js";
import { TurnQueue } from "../engine/turn-queue.js";
import { encodeEntry } from "../format/entry.js";
import { REGION, bytes, execute, openAtLevel, put, settled } from "../testing/test-engine.js";
import { ClientStream } from "./client-stream.js";
import { FairTurns } from "./fair-turns.js";
import { UserShares } from "./user-share.js";

const MIB = 1 << 20;
const many = (count: number, operation: KvOperationInit) =>
  Array.from({ length: count }, (_, id) => ({ ...operation, id }));
const gets = (count: number, key: string) => many(count, { read: { kind: ReadKind.READ_GET, key: bytes(key) } });

/** A store on which each step of a stream takes 0.1 ms. */
async function openStore() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await put(subject, "large", "x".repeat(MIB));
  const { env, engine } = subject;
  let looks = 0;
  const turns = new FairTurns({ ...env, clock: { ...env.clock, monotonicMs: () => 0.1 * looks++ } });
  const options = { env, clusterId: 1, storeId: 1, incarnation: 1 } as unknown as StoreEngineOptions;
  const store = {
    engine,
    options,
    turns,
    replies: new TurnQueue(env.scheduler),
    shares: new UserShares(env, engine.writers),
  };
  /** Who was answered, in order. */
  const order: string[] = [];
  const ask = (name: string, operations: readonly KvOperationInit[], isDeaf = false) => {
    const wire = {
      remote: name,
      caller: { clusterId: 1, role: "admin", name },
      queuedBytes: 0,
      answers: 0,
      isHeld: false,
      isDeaf,
      listen: () => undefined,
      close: () => undefined,
      hold: (isHeld: boolean) => void (wire.isHeld = isHeld),
      send({ results = [] }: KvResponsesInit): boolean {
        for (const { read, error } of results) {
          if (wire.isDeaf) wire.queuedBytes += read?.value?.length ?? 0;
          if (error === undefined) wire.answers++;
          order.push(name);
        }
        return wire.queuedBytes <= 4 * MIB;
      },
    };
    const stream = new ClientStream(wire, store);
    const send = (asked: readonly KvOperationInit[]) => {
      const regions = [{ regionId: REGION, ...subject.region.descriptor.epoch, operations: asked }];
      stream.onMessage(KvRequests.encode({ hello: { protocolVersion: 1 }, regions }).finish());
    };
    send(operations);
    return { wire, stream, send };
  };
  const pass = (ms: number) => env.time.settle().then(() => env.time.advance(ms));
  return { subject, ask, order, pass, turns, shares: store.shares };
}

describe("clients' streams", () => {
  it("let one user's merges rewrite 2 MiB at a time, and any number of small values", async () => {
    const { ask, pass } = await openStore();
    const merges = (count: number, key: string) =>
      many(count, {
        command: Command.encode({ kind: CommandKind.CMD_MERGE, key: bytes(key), value: bytes("") }).finish(),
      });
    const { wire, send } = ask("greedy", merges(5, "large"));
    await pass(1);
    send([...merges(1, "large"), ...merges(100, "small")]);
    await pass(5_000);
    assert.equal(wire.answers, 2 + 100);
    send(merges(1, "large"));
    await pass(5_000);
    assert.equal(wire.answers, 3 + 100);
  });

  it("ask for one turn for all reads of a wave", async () => {
    const { ask, pass, turns } = await openStore();
    const offer = turns.offer.bind(turns);
    let offers = 0;
    const { wire } = ask("reader", gets(30, "k"));
    turns.offer = (worker) => {
      offers++;
      offer(worker);
    };
    await pass(1);
    assert.deepEqual([wire.answers, offers], [30, 1]);
  });

  it("count a large value against merges before it is applied", async () => {
    const { ask, pass } = await openStore();
    const command = (kind: CommandKind, length: number) => ({
      command: Command.encode({ kind, key: bytes("k"), value: Buffer.alloc(length) }).finish(),
    });
    const { wire } = ask("greedy", [
      command(CommandKind.CMD_PUT, MIB / 2),
      ...many(6, command(CommandKind.CMD_MERGE, 0)),
    ]);
    await pass(5_000);
    assert.equal(wire.answers, 1 + 4);
  });

  it("answer one request beside 3,000 of another client long before those, whose network waits meanwhile", async () => {
    const { ask, order, pass } = await openStore();
    const { wire } = ask("heavy", gets(3_000, "k"));
    ask("light", gets(1, "k"));
    assert.ok(wire.isHeld);
    await pass(5_000);
    assert.deepEqual([order.length, wire.isHeld], [3_001, false]);
    assert.ok(order.indexOf("light") < 100);
  });

  it("read for a client only as fast as it takes its answers", async () => {
    const { ask, pass } = await openStore();
    const { wire, stream } = ask("a", gets(30, "large"), true);
    await pass(1_000);
    assert.ok(wire.answers <= 6, `${wire.answers} answers wait`);
    Object.assign(wire, { isDeaf: false, queuedBytes: 0 });
    stream.onDrain();
    await pass(0);
    assert.equal(wire.answers, 30);
  });

  it("keep 64 MiB for a user with 100 clients that take nothing, serve another, and keep nothing when they are gone", async () => {
    const { ask, pass, shares } = await openStore();
    const deaf = Array.from({ length: 100 }, () => ask("mallory", gets(2, "large"), true));
    await pass(500);
    const { wire } = ask("alice", gets(2, "large"));
    await pass(500);
    assert.ok(deaf.reduce((sum, one) => sum + one.wire.queuedBytes, 0) <= 66 * MIB);
    assert.equal(wire.answers, 2);
    for (const { stream } of deaf) stream.onClose();
    const share = shares.of(deaf[0]?.wire.caller);
    assert.ok(share.unsentWith({ unsentBytes: 0 }) > 32 * MIB, "closed on one side, their answers still wait");
    for (const one of deaf) one.wire.queuedBytes = 0;
    assert.deepEqual([share.open, share.unsentWith({ unsentBytes: 0 })], [0, 0]);
  });

  it("serve all large messages and scans that wait in line, also behind a client that leaves", async () => {
    const { ask, pass } = await openStore();
    const command = Command.encode({
      kind: CommandKind.CMD_PUT,
      key: bytes("k"),
      value: Buffer.alloc(2 * MIB),
    }).finish();
    const scans = many(20, { read: { kind: ReadKind.READ_SCAN, key: bytes("x") } });
    const all = Array.from({ length: 4 }, () => ask("a", [{ id: 99, command }, ...scans]));
    all[1]?.stream.onClose();
    await pass(500);
    assert.deepEqual(
      all.map(({ wire }) => wire.answers),
      [21, 0, 21, 21],
    );
  });

  it("count the whole message of a small command until it is applied, also when its client has left", async () => {
    const { ask, pass, shares } = await openStore();
    const command = Command.encode({ kind: CommandKind.CMD_DELETE, key: bytes("k") }).finish();
    const { wire, stream } = ask("a", [
      { id: 1, command },
      { id: 2, command: Buffer.alloc(500_000) },
    ]);
    stream.onClose();
    const share = shares.of(wire.caller);
    assert.deepEqual([share.open, share.openBytes > 500_000], [1, true]);
    await pass(0);
    assert.deepEqual([share.open, share.openBytes], [0, 0]);
  });

  for (const other of ["another user", "a"]) {
    it(`have all of user a's large reads rest together beside a light client of ${other}`, async () => {
      const { ask, pass } = await openStore();
      ask(other, gets(1, "k"));
      await pass(0);
      const heavy = Array.from({ length: 4 }, () => ask("a", gets(5, "large")).wire);
      const answered = () => heavy.reduce((sum, { answers }) => sum + answers, 0);
      await pass(20);
      assert.ok(answered() < 2 * heavy.length, `${answered()} answers`);
      const { wire } = ask(other, gets(1, "k"));
      await pass(0);
      assert.equal(wire.answers, 1);
      await pass(2_000);
      assert.equal(answered(), 20);
    });
  }

  for (const [other, atMost] of [
    ["another user", 25],
    ["a", 100],
  ] as const) {
    it(`serve ${atMost} of 100 large reads at once beside ${other}, if user a opens a new one for each`, async () => {
      const { ask, pass } = await openStore();
      const wires = [];
      for (let i = 0; i < 100; i++) {
        ask(other, gets(1, "k"));
        wires.push(ask("a", gets(1, "large")).wire);
        await pass(0);
      }
      const answered = wires.filter(({ answers }) => answers === 1).length;
      assert.ok(answered <= atMost && answered > atMost - 10, `${answered} answers`);
      await pass(5_000);
      assert.ok(wires.every(({ answers }) => answers === 1));
    });
  }

  const key = bytes("large");
  for (const [what, operation] of Object.entries({
    containsKey: { read: { kind: ReadKind.READ_CONTAINS_KEY, key } },
    "a multiGet of keys": { read: { kind: ReadKind.READ_MULTI_GET, keys: [key], keysOnly: true } },
    "a scan of keys": { read: { kind: ReadKind.READ_SCAN, keysOnly: true } },
    "a failed compare": {
      command: Command.encode({ kind: CommandKind.CMD_COMPARE_AND_PUT, key, value: key }).finish(),
    },
  })) {
    it(`rest for the large value behind the short answer of ${what}`, async () => {
      const { ask, pass } = await openStore();
      ask("light", gets(1, "k"));
      const { wire, send } = ask("heavy", []);
      for (let i = 0; i < 10; i++) {
        await pass(0);
        send(many(1, operation));
      }
      assert.equal(wire.answers, 2);
      await pass(1_000);
      assert.equal(wire.answers, 10);
    });
  }

  it("rest for the large value that was read for a repeated command", async () => {
    const { subject, ask, pass } = await openStore();
    const session = { clientId: Buffer.alloc(16), seq: 1, lowestOutstanding: 1, issuedAt: subject.env.clock.wallMs() };
    const compare = { ...session, kind: CommandKind.CMD_COMPARE_AND_PUT, key, value: key };
    await execute(subject, compare);
    const pair = [{ kind: CommandKind.CMD_NOOP }, compare].map((one, id) => ({
      id,
      command: Command.encode(one).finish(),
    }));
    ask("light", gets(1, "k"));
    const { wire, send } = ask("heavy", []);
    for (let i = 0; i < 10; i++) {
      await pass(0);
      send(pair);
    }
    assert.equal(wire.answers, 4);
  });

  it("list the keys of many small values in one page, and without a rest", async () => {
    const { subject, ask, pass } = await openStore();
    for (let i = 0; i < 30; i++) await put(subject, `small/${i}`, "x".repeat(100_000));
    const read = { kind: ReadKind.READ_SCAN, key: bytes("small/"), keysOnly: true };
    assert.equal((await settled(subject.env, subject.region.read(read))).entries.length, 30);
    ask("light", gets(1, "k"));
    const { wire, send } = ask("lister", []);
    for (let i = 0; i < 10; i++) {
      send(many(1, { read }));
      await pass(0);
    }
    assert.equal(wire.answers, 10);
  });

  it("do not rest for their own earlier small calls", async () => {
    const { ask, pass } = await openStore();
    const { wire, send } = ask("alone", gets(1, "k"));
    await pass(0);
    send(gets(20, "large"));
    await pass(0);
    assert.equal(wire.answers, 21);
  });

  for (const [other, tookMs, inBurstMs, laterMs] of [
    ["another user", 200, 1_000, 1_800],
    ["another user", 1_500, 1_000, 4_000],
    ["a", 200, 600, 600],
  ] as const) {
    it(`have user a's large messages of ${tookMs} ms rest ${inBurstMs} ms beside ${other}, the seventh ${laterMs}`, async () => {
      const { ask, pass, shares } = await openStore();
      const share = shares.of({ role: "admin", name: "a" });
      const wake = () => undefined;
      for (let nth = 1; nth <= 7; nth++) {
        assert.ok(share.largeMessages.take(2 * MIB, wake));
        const done = share.workOnLarge(2 * MIB, 0);
        ask(other, gets(1, "k"));
        await pass(tookMs);
        done();
        await pass((nth < 7 ? inBurstMs : laterMs) - 1);
        assert.ok(!share.largeMessages.take(2 * MIB, wake));
        await pass(1);
      }
      assert.ok(share.largeMessages.take(2 * MIB, wake));
    });
  }

  it("let 1,000 small writes at a time go without a rest, whoever else is at work", async () => {
    const { ask, pass } = await openStore();
    const command = Command.encode({ kind: CommandKind.CMD_DELETE, key: bytes("k") }).finish();
    ask("light", gets(1, "k"));
    const { wire } = ask("busy", many(1_000, { command }));
    await pass(0);
    assert.equal(wire.answers, 1_000);
  });

  for (const [user, restMs] of [
    [7, 300],
    [0, 0],
  ] as const) {
    it(`have 100 ms of user 0's heavy work rest ${restMs} ms while user ${user} writes through another leader`, async () => {
      const { subject, ask, pass, shares } = await openStore();
      const share = shares.of(ask("heavy", []).wire.caller);
      const session = { clientId: Buffer.alloc(16), seq: 1, issuedAt: subject.env.clock.wallMs() };
      const commands = [Command.encode({ ...session, kind: CommandKind.CMD_DELETE, key }).finish()];
      const data = encodeEntry({ ...subject.region.descriptor.epoch, featureLevel: 1, commands, user });
      subject.internal.requireNode().apply({ data });
      await pass(0);
      assert.equal(share.restAfter(100), restMs);
    });
  }

  it("have heavy work rest only while another user is at work", async () => {
    const { ask, pass, shares } = await openStore();
    const share = shares.of(ask("heavy", []).wire.caller);
    assert.equal(share.restAfter(100), 0);
    ask("light", []);
    assert.ok(share.restAfter(100) > 200);
    await pass(1_000);
    assert.equal(share.restAfter(100), 0);
  });
});
