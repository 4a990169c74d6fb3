import assert from "node:assert/strict";
import { AdmissionController } from "@rhea/common/admission";
import {
  Command,
  CommandKind,
  FEATURE_LEVEL,
  KvRequests,
  ReadKind,
  type KvOperationInit,
  type KvResponsesInit,
} from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { FlushQueue } from "../base/flush-queue.js";
import { REGION, bytes, execute, openAtLevel, put, settled } from "../testing/test-engine.js";
import { ClientStream } from "./client-stream.js";
import { Users } from "./users.js";

const MIB = 1 << 20;
const many = (count: number, operation: KvOperationInit) =>
  Array.from({ length: count }, (_, id) => ({ ...operation, id }));
const gets = (count: number, key: string) => many(count, { read: { kind: ReadKind.READ_GET, key: bytes(key) } });
const commands = (count: number, kind: CommandKind) =>
  many(count, { command: Command.encode({ kind, key: bytes("k") }).finish() });
const deletes = (count: number) => commands(count, CommandKind.CMD_DELETE);

/** A store on which each step of a stream takes at least `stepMs`. */
async function openStore({ stepMs = 0, heapLimitBytes = Infinity, level = FEATURE_LEVEL } = {}) {
  const subject = await openAtLevel(level);
  await put(subject, "large", "x".repeat(MIB));
  const { env, engine } = subject;
  let looks = 0;
  const clock = { ...env.clock, monotonicMs: () => env.clock.monotonicMs() + stepMs * looks++ };
  const admission = new AdmissionController({ ...env, clock, heapLimitBytes });
  const options = { env, clusterId: 1, storeId: 1, incarnation: 1 } as unknown as StoreEngineOptions;
  const store = {
    engine,
    options,
    replies: new FlushQueue(env.scheduler),
    users: new Users(admission),
  };
  /** Who was answered, in order. */
  const order: object[] = [];
  const ask = (name: string, operations: readonly KvOperationInit[], isDeaf = false) => {
    const wire = {
      remote: name,
      caller: { clusterId: 1, role: "admin", name },
      queuedBytes: 0,
      responses: 0,
      errors: [] as unknown[],
      isHeld: false,
      isDeaf,
      listen: () => undefined,
      close: () => undefined,
      hold: (isHeld: boolean) => void (wire.isHeld = isHeld),
      send({ results = [] }: KvResponsesInit): boolean {
        for (const { read, error } of results) {
          if (wire.isDeaf) wire.queuedBytes += read?.value?.length ?? 0;
          if (error === undefined) wire.responses++;
          else wire.errors.push(error?.code);
          order.push(wire);
        }
        return wire.queuedBytes <= 4 * MIB;
      },
    };
    const stream = new ClientStream(wire, store);
    const send = (asked: readonly KvOperationInit[], timeoutMs = 0) => {
      const regions = [{ regionId: REGION, ...subject.region.descriptor.epoch, timeoutMs, operations: asked }];
      stream.onMessage(KvRequests.encode({ hello: { protocolVersion: 1 }, regions }).finish());
    };
    send(operations);
    return { wire, stream, send };
  };
  const pass = (ms: number) => env.time.settle().then(() => env.time.advance(ms));
  const tenantOf = (name: string) => store.users.of({ role: "admin", name }).tenant;
  /** A stream that starts no operation until `resume`. */
  const stalled = async () => {
    const { wire, send, stream } = ask("a", gets(5, "large"), true);
    await pass(1);
    const resume = () => {
      Object.assign(wire, { isDeaf: false, queuedBytes: 0, responses: 0 });
      stream.onDrain();
      return pass(20);
    };
    return { wire, send, resume };
  };
  return { subject, stalled, tenantOf, admission, ask, order, pass, users: store.users };
}

describe("clients' streams", () => {
  it("let one user's merges rewrite 2 MiB at a time, and any number of small values", async () => {
    const { subject, ask, pass } = await openStore();
    const merges = (count: number, key: string) =>
      many(count, {
        command: Command.encode({ kind: CommandKind.CMD_MERGE, key: bytes(key), value: bytes("") }).finish(),
      });
    const resume = subject.internal.context.writeBatcher.pause();
    const { wire, send } = ask("greedy", [...merges(100, "small"), ...merges(5, "large")]);
    await pass(1);
    resume();
    await pass(5_000);
    assert.equal(wire.responses, 2 + 100);
    send(merges(1, "large"));
    await pass(5_000);
    assert.equal(wire.responses, 3 + 100);
  });

  it("ask for one turn for all reads of a batch", async () => {
    const { ask, pass, tenantOf } = await openStore();
    const tenant = tenantOf("reader");
    const run = tenant.run.bind(tenant);
    let jobs = 0;
    const { wire } = ask("reader", gets(30, "k"));
    tenant.run = (...job) => {
      jobs++;
      run(...job);
    };
    await pass(1);
    assert.deepEqual([wire.responses, jobs], [30, 1]);
  });

  it("count a large value against merges before it is applied", async () => {
    const { subject, ask, pass } = await openStore();
    const resume = subject.internal.context.writeBatcher.pause();
    const command = (kind: CommandKind, length: number) => ({
      command: Command.encode({ kind, key: bytes("k"), value: Buffer.alloc(length) }).finish(),
    });
    const { wire } = ask("greedy", [
      command(CommandKind.CMD_PUT, MIB / 2),
      ...many(6, command(CommandKind.CMD_MERGE, 0)),
    ]);
    await pass(1);
    resume();
    await pass(5_000);
    assert.equal(wire.responses, 1 + 4);
  });

  for (const name of ["heavy", "another user"]) {
    it(`answer one request of ${name} long before 3,000 on an earlier stream of heavy`, async () => {
      const { ask, order, pass } = await openStore({ stepMs: 0.02 });
      ask("heavy", gets(3_000, "k"));
      const { wire } = ask(name, gets(1, "k"));
      await pass(0);
      assert.equal(order.length, 3_001);
      assert.ok(order.indexOf(wire) < 300, `position ${order.indexOf(wire)}`);
    });
  }

  it("share time by their users' weights, however many streams each user has @slow", async () => {
    const { ask, order, pass, tenantOf } = await openStore({ stepMs: 0.02 });
    tenantOf("one").weight = 2;
    for (let i = 0; i < 8; i++) ask("many", deletes(250));
    const { wire } = ask("one", deletes(2_000));
    await pass(100);
    const ratio = order.slice(0, 2_000).filter((other) => other === wire).length / 2_000;
    assert.ok(ratio > 0.58 && ratio < 0.75, `${ratio}`);
  });

  it("run as the tenant with a client's name, which other roles do not share", async () => {
    const { users, admission } = await openStore();
    assert.equal(users.of({ role: "client", name: "a" }).tenant, admission.tenant("user", "a"));
    assert.notEqual(users.of({ role: "admin", name: "a" }).tenant, admission.tenant("user", "a"));
  });

  it("read for a client only as fast as it takes its answers", async () => {
    const { ask, pass } = await openStore();
    const { wire, stream } = ask("a", gets(30, "large"), true);
    await pass(1_000);
    assert.ok(wire.responses <= 6, `${wire.responses} answers wait`);
    Object.assign(wire, { isDeaf: false, queuedBytes: 0 });
    stream.onDrain();
    await pass(0);
    assert.equal(wire.responses, 30);
  });

  it("keep 64 MiB for a user with 100 clients that take nothing, serve another, and keep nothing when they are gone @slow", async () => {
    const { ask, pass, users } = await openStore();
    const deaf = Array.from({ length: 100 }, () => ask("mallory", gets(2, "large"), true));
    await pass(500);
    const { wire } = ask("alice", gets(2, "large"));
    await pass(500);
    assert.ok(deaf.reduce((sum, one) => sum + one.wire.queuedBytes, 0) <= 66 * MIB);
    assert.equal(wire.responses, 2);
    for (const { stream } of deaf) stream.onClose();
    const user = users.of(deaf[0]?.wire.caller);
    assert.ok(user.tenant.memory.usedBytes > 32 * MIB, "closed on one side, their answers still wait");
    for (const one of deaf) one.wire.queuedBytes = 0;
    await pass(100);
    assert.equal(user.tenant.memory.usedBytes, 0);
  });

  it("serve all large messages and scans that wait in the queue, also behind a client that leaves", async () => {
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
      all.map(({ wire }) => wire.responses),
      [21, 0, 21, 21],
    );
  });

  it("count the whole message of a small command until it is applied, also when its client has left", async () => {
    const { ask, pass, users } = await openStore();
    const command = Command.encode({ kind: CommandKind.CMD_DELETE, key: bytes("k") }).finish();
    const { wire, stream } = ask("a", [
      { id: 1, command },
      { id: 2, command: Buffer.alloc(500_000) },
    ]);
    stream.onClose();
    const user = users.of(wire.caller);
    assert.ok(user.tenant.memory.usedBytes > 500_000);
    await pass(0);
    assert.equal(user.tenant.memory.usedBytes, 0);
  });

  const key = bytes("large");
  for (const [what, operation] of Object.entries({
    containsKey: { read: { kind: ReadKind.READ_CONTAINS_KEY, key } },
    "a multiGet of keys": { read: { kind: ReadKind.READ_MULTI_GET, keys: [key], keysOnly: true } },
    "a scan of keys": { read: { kind: ReadKind.READ_SCAN, keysOnly: true } },
    "a failed compare": {
      command: Command.encode({ kind: CommandKind.CMD_COMPARE_AND_PUT, key, value: key }).finish(),
    },
  })) {
    it(`charge for the large value behind the short answer of ${what}`, async () => {
      const { ask, pass, tenantOf } = await openStore();
      ask("a", many(1, operation));
      await pass(0);
      assert.ok(tenantOf("a").stats.busyMs > 5);
    });
  }

  it("charge for the large value that was read for a repeated command", async () => {
    const { subject, ask, pass, tenantOf } = await openStore();
    const session = { clientId: Buffer.alloc(16), seq: 1, lowestOutstanding: 1, issuedAt: subject.env.clock.wallMs() };
    const compare = { ...session, kind: CommandKind.CMD_COMPARE_AND_PUT, key, value: key };
    await execute(subject, compare);
    const pair = [{ kind: CommandKind.CMD_NOOP }, compare].map((one, id) => ({
      id,
      command: Command.encode(one).finish(),
    }));
    ask("a", pair);
    await pass(0);
    assert.ok(tenantOf("a").stats.busyMs > 5);
  });

  it("list the keys of many small values in one page", async () => {
    const { subject } = await openStore();
    for (let i = 0; i < 30; i++) await put(subject, `small/${i}`, "x".repeat(100_000));
    const read = { kind: ReadKind.READ_SCAN, key: bytes("small/"), keysOnly: true };
    assert.equal((await settled(subject.env, subject.region.read(read))).entries.length, 30);
  });

  it("serve the largest values on a small heap @slow", async () => {
    const { ask, pass, admission } = await openStore({ heapLimitBytes: 32 * MIB });
    const command = Command.encode({ kind: CommandKind.CMD_PUT, key, value: Buffer.alloc(6 * MIB) }).finish();
    const [first, second] = [ask("a", [{ command }]), ask("a", [{ command }])];
    await pass(100);
    first.send(gets(2, "large"));
    await pass(500);
    assert.deepEqual([first.wire.responses, second.wire.responses, admission.memory.usedBytes], [3, 1, 0]);
  });

  it("reject a flood beyond the user's memory budget, but not the user's light stream", async () => {
    const { subject, ask, pass } = await openStore({ heapLimitBytes: 9 * MIB });
    subject.internal.context.writeBatcher.pause();
    const flood = ask("a", deletes(3_000)).wire;
    await pass(0);
    const light = ask("a", gets(1, "k")).wire;
    await pass(0);
    assert.deepEqual([new Set(flood.errors), light.responses], [new Set(["SERVER_BUSY"]), 1]);
  });

  it("wait with 10,000 open operations, and go on when those are answered @slow", async () => {
    const { subject, ask, pass } = await openStore();
    const resume = subject.internal.context.writeBatcher.pause();
    const { wire, send } = ask("a", [...deletes(9_990), ...gets(1, "k")]);
    await pass(1);
    send([...deletes(10), ...gets(1, "k")]);
    await pass(1);
    assert.equal(wire.responses, 1);
    resume();
    await pass(1_000);
    assert.deepEqual([wire.responses, wire.errors], [10_002, []]);
  });

  it("stop reading from the network with 8 MiB queued", async () => {
    const { wire, send, resume } = await (await openStore()).stalled();
    for (let i = 0; i < 16; i++) {
      assert.equal(wire.isHeld, false);
      send([{ command: Buffer.alloc(MIB / 2) }]);
    }
    assert.equal(wire.isHeld, true);
    await resume();
    assert.equal(wire.isHeld, false);
  });

  it("do not start an operation after its deadline", async () => {
    const { subject, stalled, pass } = await openStore();
    const { wire, send, resume } = await stalled();
    const index = subject.region.appliedIndex;
    send(deletes(1_000), 100);
    send(gets(1, "k"), 1_000);
    await pass(200);
    await resume();
    assert.deepEqual([wire.responses, wire.errors.length, wire.errors[0]], [1, 1_000, "DEADLINE_EXCEEDED"]);
    assert.equal(subject.region.appliedIndex, index);
  });

  it("do not serve a started read after its deadline", async () => {
    const { ask, pass } = await openStore();
    const { wire, send, stream } = ask("a", [], true);
    send(gets(30, "large"), 100);
    await pass(200);
    const served = wire.responses;
    wire.queuedBytes = 0;
    stream.onDrain();
    await pass(0);
    assert.deepEqual([wire.errors.length, wire.errors[0]], [30 - served, "DEADLINE_EXCEEDED"]);
  });

  it("shed a standing queue, except for renewals and operations with ample time", async () => {
    const { stalled, pass } = await openStore();
    const lock = { acquirer: Buffer.alloc(16), claim: 1, leaseMs: 3_000 };
    const command = Command.encode({ kind: CommandKind.CMD_KEEP_LEASE, key, lock }).finish();
    const renewal = Command.encode({ kind: CommandKind.CMD_RENEW, key, ttlMs: 3_000 }).finish();
    const errors = [];
    for (const delayMs of [600, 600, 600, 600, 0]) {
      const { wire, send, resume } = await stalled();
      send([...deletes(1), { command }, { command: renewal }]);
      send(deletes(1), 10_000);
      await pass(delayMs);
      await resume();
      errors.push(wire.errors);
    }
    assert.deepEqual([errors[0], errors[3], errors[4]], [[], ["SERVER_BUSY"], []]);
  });

  it("never pause large reads or many writes beside another user", async () => {
    const { ask, pass } = await openStore();
    ask("light", gets(1, "k"));
    const { wire } = ask("busy", [...gets(20, "large"), ...deletes(2_000)]);
    await pass(0);
    assert.equal(wire.responses, 2_020);
  });
});

describe("a command that would delete because a field is unset", () => {
  const [kind, key, endKey] = [CommandKind.CMD_DELETE_RANGE, bytes("a"), bytes("b")];
  const implicit = [
    { kind },
    { kind, key },
    { kind, endKey },
    { kind, openEnd: true },
    { kind, key, endKey, openEnd: true },
    { kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: key },
  ];
  const explicit = [
    { kind, key, endKey },
    { kind, key, openEnd: true },
    { kind, openStart: true, openEnd: true },
  ];

  it("is refused, and the explicit forms are taken", async () => {
    const { ask, pass } = await openStore();
    const errors: unknown[] = [];
    for (const command of [...implicit, ...explicit]) {
      const { wire } = ask("ada", [{ id: 1, command: Command.encode(command).finish() }]);
      await pass(100);
      errors.push(wire.responses === 1 ? "none" : wire.errors[0]);
    }
    assert.deepEqual(errors, [...implicit.map(() => "INVALID_ARGUMENT"), ...explicit.map(() => "none")]);
  });
});
