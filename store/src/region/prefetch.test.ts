import assert from "node:assert/strict";
import { deferred } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL, ReadKind } from "@rhea/proto";
import { bytes, get, openAtLevel, put, refused, settled, type Subject } from "../testing/test-engine.js";

const key = bytes("cold");

/** A store whose disk does not return the key "cold" until `load` is called. */
async function withColdKey() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  for (const name of ["cold", "hot"]) await put(subject, name, "v");
  const { kv } = subject;
  const disk = { loaded: deferred(), isLoaded: false, blockingReads: 0 };
  const isCold = (engineKey: string) => !disk.isLoaded && engineKey.slice(1) === "cold";
  const read = kv.get.bind(kv);
  kv.get = (engineKey) => {
    if (isCold(engineKey)) disk.blockingReads++;
    return read(engineKey);
  };
  kv.prefetch = (keys) => (keys.some(isCold) ? disk.loaded.promise : undefined);
  const load = () => {
    disk.isLoaded = true;
    disk.loaded.resolve();
  };
  return { subject, disk, load };
}

describe("a cache miss", () => {
  const value = bytes("new");
  const calls: Record<string, (region: Subject["region"]) => Promise<unknown>> = {
    get: (region) => region.read({ kind: ReadKind.READ_GET, key }),
    containsKey: (region) => region.read({ kind: ReadKind.READ_CONTAINS_KEY, key }),
    multiGet: (region) => region.read({ kind: ReadKind.READ_MULTI_GET, keys: [bytes("a"), key] }),
    "a lock's owner": (region) => region.read({ kind: ReadKind.READ_LOCK, key }),
    putIfAbsent: (region) => region.execute({ kind: CommandKind.CMD_PUT_IF_ABSENT, key, value }),
    merge: (region) => region.execute({ kind: CommandKind.CMD_MERGE, key, value }),
    getSequence: (region) => region.execute({ kind: CommandKind.CMD_GET_SEQUENCE, key, step: 1 }),
  };
  for (const [name, call] of Object.entries(calls)) {
    it(`of ${name} does not block the store`, async () => {
      const { subject, disk, load } = await withColdKey();
      await settled(subject.env, subject.region.split(bytes("h"), 20, [21]));
      subject.raft.setLeader(20, true);
      const other = { ...subject, region: subject.engine.region(20)! };
      let isAnswered = false;
      const answer = call(subject.region).then(() => (isAnswered = true));
      await put(other, "hot", "w");
      assert.deepEqual([await get(other, "hot"), isAnswered], ["w", false]);
      load();
      await settled(subject.env, answer);
      assert.equal(disk.blockingReads, 0);
    });
  }

  it("of a get lets its region's other calls pass, and is refused if the key has left the region meanwhile", async () => {
    const { subject, load } = await withColdKey();
    const cold = refused(get(subject, "cold"), "KEY_NOT_IN_REGION");
    await put(subject, "hot", "w");
    assert.equal(await get(subject, "hot"), "w");
    await settled(subject.env, subject.region.split(bytes("b"), 20, [21]));
    load();
    await cold;
  });
});
