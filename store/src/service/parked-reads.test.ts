import assert from "node:assert/strict";
import { FEATURE_LEVEL, CommandKind, KvRequests, ReadKind, toBytes, type ReadInit } from "@rhea/proto";
import { REGION, bytes, execute, openAtLevel, settled } from "../testing/test-engine.js";
import { serveUsers } from "../testing/test-users.js";

const key = bytes("x");
const wait = (waitedMs = 0, waitMs = 60_000): ReadInit => ({
  kind: ReadKind.READ_LOCK,
  key,
  lockWait: { waitMs, waitedMs },
});
const waits = (count: number) => Array.from({ length: count }, () => wait());

/** A store on which lock "x" is held for 3 s. Its users may write the keys that begin with "x". */
async function openStore() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  const { ask } = serveUsers(subject, ({ read }) => (read?.exists ? "held" : "free"));
  const command = (kind: CommandKind, claim = 1) =>
    execute(subject, { kind, key, lock: { acquirer: Buffer.alloc(16), claim, leaseMs: 3_000 } });
  await command(CommandKind.CMD_LOCK);
  return { ...subject, ask, command, time: subject.env.time };
}

describe("a read of a lock's owner", () => {
  it("says that a lease is over only once the log does, so that no restart brings the owner back", async () => {
    const { ask, command, time, engine } = await openStore();
    // So that it ends between two sweeps.
    await time.advance(137);
    await command(CommandKind.CMD_LOCK, 2);
    const region = engine.internal(REGION)!;
    const endsAt = region.time.timestamp + 3_000;
    const owner = async () => (await ask([{ kind: ReadKind.READ_LOCK, key }])).heard;
    await time.advance(2_999);
    assert.deepEqual(await owner(), ["0 held"]);
    await time.advance(1);
    assert.deepEqual([await owner(), region.time.timestamp >= endsAt], [["0 free"], true]);
  });
});

describe("reads that wait for a lock", () => {
  it("are woken one for each release, the longest waiting first", async () => {
    const { ask, command, time } = await openStore();
    const { heard } = await ask([wait(), wait(), wait(500)]);
    for (const [i, expected] of ["2 free", "0 free", "1 free"].entries()) {
      await time.advance(200);
      assert.deepEqual(heard, []);
      await command(CommandKind.CMD_UNLOCK, i + 1);
      assert.deepEqual(heard.splice(0), [expected]);
      await command(CommandKind.CMD_LOCK, i + 2);
    }
  });

  it("are woken ever more at a time while those before them do not take the lock", async () => {
    const { ask, command, time } = await openStore();
    const { heard } = await ask(waits(10));
    await command(CommandKind.CMD_UNLOCK);
    const counts = [heard.length];
    for (let i = 0; i < 3; i++) counts.push(await time.advance(50).then(() => heard.length));
    assert.deepEqual(counts, [1, 3, 7, 10]);
  });

  it("are woken when the lease ends, as last renewed", async () => {
    const { ask, command, time } = await openStore();
    const { heard } = await ask([wait()]);
    await time.advance(1_000);
    await command(CommandKind.CMD_KEEP_LEASE);
    await time.advance(2_999);
    assert.deepEqual(heard, []);
    await time.advance(1);
    assert.deepEqual(heard, ["0 free"]);
  });

  it("are answered after their time, and after 5 s at the latest", async () => {
    const { ask, command, time } = await openStore();
    const { heard } = await ask([wait(), wait(0, 2_500)]);
    await time.advance(2_500);
    assert.deepEqual(heard, ["1 held"]);
    await command(CommandKind.CMD_KEEP_LEASE);
    await time.advance(2_500);
    assert.deepEqual(heard, ["1 held", "0 held"]);
  });

  it("are answered when the region splits and when its leader steps down, and only a leader takes them", async () => {
    const { ask, env, raft, region } = await openStore();
    const first = await ask([wait()]);
    await settled(env, region.split(bytes("y"), 20, [21]));
    assert.deepEqual(first.heard, ["0 held"]);
    const second = await ask([wait()]);
    raft.setLeader(REGION, false);
    const third = await ask([wait()]);
    assert.deepEqual([second.heard, third.heard], [["0 held"], ["0 NOT_LEADER"]]);
  });

  it("are bounded for each user, hold nothing else up, and leave with their stream @slow", async () => {
    const { ask, command, engine } = await openStore();
    const { heard, stream, user } = await ask([...waits(4_097), { kind: ReadKind.READ_GET, key }]);
    assert.deepEqual(heard, ["4096 SERVER_BUSY", "4097 free"]);
    assert.deepEqual([user.open.usedBytes, engine.admission.memory.usedBytes], [0, 16 << 20]);
    const other = await ask([wait()], "b");
    assert.deepEqual(other.heard, []);
    for (const one of [stream, other.stream]) one.onClose();
    assert.equal(engine.admission.memory.usedBytes, 0);
    const last = await ask([wait()]);
    await command(CommandKind.CMD_UNLOCK);
    assert.deepEqual(last.heard, ["0 free"]);
  });

  it("leave at once when their client cancels them, even before they are parked", async () => {
    const { ask, command, time, engine } = await openStore();
    const first = await ask([wait(), wait(500)]);
    first.stream.onMessage(toBytes(KvRequests, { cancelledId: 1 }));
    const regions = [
      { regionId: REGION, ...engine.internal(REGION)!.descriptor.epoch, operations: [{ id: 2, read: wait(900) }] },
    ];
    first.stream.onMessage(toBytes(KvRequests, { regions, cancelledId: 2 }));
    await time.settle();
    await command(CommandKind.CMD_UNLOCK);
    assert.deepEqual([first.heard, engine.admission.memory.usedBytes], [["2 CANCELLED", "0 free"], 0]);
  });

  it("keep their place between two polls", async () => {
    const { ask, command, time } = await openStore();
    const [first, later] = [await ask([wait(500, 1_000)]), await ask([wait()])];
    await time.advance(1_000);
    await command(CommandKind.CMD_UNLOCK);
    assert.deepEqual([first.heard, later.heard], [["0 held"], []]);
    await time.advance(50);
    assert.deepEqual(later.heard, ["0 free"]);
  });

  it("hold one place only once they have polled again", async () => {
    const { ask, command, time } = await openStore();
    await ask([wait(500, 1_000)]);
    await time.advance(1_002);
    const { heard } = await ask([wait(1_501)]);
    await command(CommandKind.CMD_UNLOCK);
    assert.deepEqual(heard, ["0 free"]);
  });

  it("need a grant for the lock's key", async () => {
    const { ask } = await openStore();
    assert.deepEqual((await ask([{ ...wait(), key: bytes("y") }])).heard, ["0 PERMISSION_DENIED"]);
  });
});
