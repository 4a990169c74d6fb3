import assert from "node:assert/strict";
import { Command, CommandKind, CommandResult, FEATURE_LEVEL, KvRequests, ReadKind, toBytes } from "@rhea/proto";
import type { CommandInit, KvOperationInit, KvResponsesInit, KvResultInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { FlushQueue } from "../base/flush-queue.js";
import { REGION, bytes, execute, get, openAtLevel, put } from "../testing/test-engine.js";
import { ClientStream } from "./client-stream.js";
import { permissionsOf } from "./grants.js";
import { Users } from "./users.js";

const SESSION = { clientId: Buffer.alloc(16, 1), seq: 1, lowestOutstanding: 1, issuedAt: 1 };
const puts = (keys: readonly string[], more: CommandInit = {}): KvOperationInit => {
  const entries = keys.map((key) => ({ key: bytes(key), value: bytes("v") }));
  return { command: toBytes(Command, { kind: CommandKind.CMD_PUT_EACH, ...SESSION, entries, ...more }) };
};
const gets = (keys: readonly string[], withRevisions = false): KvOperationInit => ({
  read: { kind: ReadKind.READ_GET_EACH, keys: keys.map(bytes), withRevisions },
});

function show({ error, unpacked, commandResult, read }: KvResultInit): string {
  if (commandResult) return `revision ${CommandResult.decode(commandResult).revision}`;
  if (read?.revisions) return `revisions ${read.revisions.join()}, TTLs ${read.ttlsMs?.join()}`;
  if (read?.entries) return `found at ${read.entries.map(({ revision }) => revision).join()}`;
  if (read?.valueSizes) return `sizes ${read.valueSizes.join()}`;
  if (read) return `${read.value?.length ?? "no"} bytes`;
  return unpacked ? "unpacked" : String(error?.code);
}

/** Its user may read and write the keys that begin with "x". */
async function serve() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  const { env, engine, region } = subject;
  const permissions = permissionsOf([{ prefix: "x", access: "write" }]);
  const options = { env, clusterId: 1, storeId: 1, permissionsOf: () => permissions } as unknown as StoreEngineOptions;
  const users = new Users(engine.admission);
  /** Gives the responses by id. The pack has id 0. */
  const ask = async (operation: KvOperationInit, role = "admin") => {
    const heard: string[] = [];
    const send = ({ results = [] }: KvResponsesInit): boolean => {
      for (const result of results) heard[result.id ?? 0] = show(result);
      return true;
    };
    const caller = { clusterId: 1, role, name: "ada" };
    const wire = { remote: "ada", caller, queuedBytes: 0, listen: () => undefined, close: () => undefined, send };
    const stream = new ClientStream(wire, { engine, options, users, replies: new FlushQueue(env.scheduler) });
    const regions = [{ regionId: REGION, ...region.descriptor.epoch, operations: [operation] }];
    stream.onMessage(toBytes(KvRequests, { hello: { protocolVersion: 1 }, regions }));
    await env.time.advance(50);
    assert.equal(users.of(caller).open.usedBytes, 0, "memory that the user still holds");
    return heard;
  };
  return { subject, ask };
}

describe("a pack", () => {
  it("of puts has one response, and a revision for each put", async () => {
    const { subject, ask } = await serve();
    assert.deepEqual(await ask(puts(["a", "b", "a"])), ["revision 3"]);
    const { packedCalls, unpackedCalls, writeTimes } = subject.engine.counters;
    assert.deepEqual(
      [packedCalls, unpackedCalls, writeTimes.get(CommandKind.CMD_PUT)?.counts.reduce((a, b) => a + b)],
      [3, 0, 3],
    );
  });

  it("applies only the puts that no retry has applied before it", async () => {
    const { subject, ask } = await serve();
    await execute(subject, { kind: CommandKind.CMD_PUT, ...SESSION, seq: 2, key: bytes("b"), value: bytes("v") });
    await put(subject, "b", "newer");
    assert.deepEqual(await ask(puts(["a", "b", "c"])), ["unpacked", "revision 3", "revision 1", "revision 4"]);
    assert.equal(await get(subject, "b"), "newer");
  });

  it("fails only the calls that lack a grant", async () => {
    const { ask } = await serve();
    const keys = ["x1", "y", "x2"];
    assert.deepEqual(await ask(puts(keys), "client"), ["unpacked", "revision 1", "PERMISSION_DENIED", "revision 2"]);
    assert.deepEqual(await ask(gets(keys), "client"), ["unpacked", "1 bytes", "PERMISSION_DENIED", "1 bytes"]);
  });

  it("fails only the calls with a bad key", async () => {
    const { ask } = await serve();
    assert.deepEqual(await ask(puts(["", "a"])), ["unpacked", "KEY_TOO_LARGE", "revision 1"]);
    assert.deepEqual(await ask(gets(["", "a"])), ["unpacked", "KEY_TOO_LARGE", "1 bytes"]);
  });

  it("is refused whole if it is malformed", async () => {
    const { subject, ask } = await serve();
    const many = Array.from({ length: 129 }, String);
    assert.deepEqual(await ask(puts(many)), ["BATCH_TOO_LARGE"]);
    for (const operation of [
      gets(many),
      gets([]),
      puts([]),
      puts(["", "a"], { expect: bytes("v") }),
      puts([], { entries: [{}, { key: bytes("a"), ttlMs: 1 }] }),
      puts(["a"], { ttlMs: 1 }),
      puts(["a", "b"], { seq: 4_096 }),
      ...[[1], [1, 2, 3], [1, 1], [2, 1], [1, 0], [1, 4_097]].map((seqs) => puts(["a", "b"], { seqs })),
      puts([], { kind: CommandKind.CMD_PUT, key: bytes("a"), value: bytes("v"), seqs: [1] }),
    ])
      assert.deepEqual(await ask(operation), ["INVALID_ARGUMENT"]);
    assert.equal(subject.internal.revision, 0);
  });

  it("of gets tells an empty value from none, and is unpacked for large or expired values", async () => {
    const { subject, ask } = await serve();
    await put(subject, "empty", "");
    await put(subject, "large", "x".repeat(300_000));
    await execute(subject, { kind: CommandKind.CMD_PUT, key: bytes("brief"), value: bytes("v"), ttlMs: 40 });
    assert.deepEqual(await ask(gets(["empty", "none", "brief"])), ["sizes 1,0,2"]);
    assert.deepEqual(await ask(gets(["empty", "brief"])), ["unpacked", "0 bytes", "no bytes"]);
    assert.deepEqual(await ask(gets(["large", "none"])), ["unpacked", "300000 bytes", "no bytes"]);
  });

  it("records each put under the seq that it lists", async () => {
    const { ask } = await serve();
    assert.deepEqual(await ask(puts(["a", "b"], { seq: 7, seqs: [7, 3] })), ["revision 2"]);
    const repeated = await ask(puts(["b", "c", "a"], { seq: 3, seqs: [3, 8, 7] }));
    assert.deepEqual(repeated, ["unpacked", "revision 2", "revision 3", "revision 1"]);
  });

  it("of gets has revisions and TTLs on request, also when it is unpacked", async () => {
    const { subject, ask } = await serve();
    await put(subject, "a", "1");
    await execute(subject, { kind: CommandKind.CMD_PUT, key: bytes("brief"), value: bytes("v"), ttlMs: 40 });
    const pack = gets(["brief", "none", "a"], true);
    assert.deepEqual(await ask(pack), ["revisions 2,0,1, TTLs 40,0,0"]);
    assert.deepEqual(await ask(pack), ["unpacked", "found at ", "found at ", "found at 1"]);
  });
});
