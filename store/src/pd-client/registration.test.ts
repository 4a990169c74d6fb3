import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { MIN_LEVEL, FEATURE_LEVEL, StoreState, type Region } from "@rhea/proto";
import { readIdentity } from "@rhea/raft";
import { createRandom, TestDisk } from "@rhea/testkit";
import { leave, openStore, settled } from "../testing/test-engine.js";
import { hasEverJoined, registerStore, joinCluster, whenPdHasRecords, type PdCalls } from "./registration.js";

/** A PD that knows `stores` and gives the first region to whoever asks first, or to nobody. */
function scriptedPd(
  options: { stores?: { storeId: number; name: string; state: number }[]; first?: Region | undefined } = {},
) {
  const calls: string[] = [];
  let nextId = 100;
  let first = options.first;
  let cut: string | undefined;
  const answers: Record<string, (request: Record<string, unknown>) => unknown> = {
    ClusterInfo: () => ({ clusterId: 1, bootstrapped: first !== undefined }),
    GetStores: () => ({ stores: (options.stores ?? []).map((store) => ({ store })) }),
    AllocId: ({ count }) => ({ firstId: (nextId += Number(count)) - Number(count), count, clusterId: 1 }),
    PutStore: () => ({ featureLevel: FEATURE_LEVEL }),
    Bootstrap: ({ region }) => {
      first ??= region as Region;
      return { won: first.regionId === (region as Region).regionId, region: first };
    },
  };
  const pd = {
    call: async (method: { path: string }, request: unknown): Promise<unknown> => {
      const name = method.path.slice(method.path.lastIndexOf("/") + 1);
      calls.push(name);
      if (cut === name) throw new Error(`cut at ${name}`);
      return answers[name]?.(request as Record<string, unknown>);
    },
  } as unknown as PdCalls;
  return { pd, calls, truncatedIndex: (name: string | undefined) => (cut = name), first: () => first };
}

describe("registration", () => {
  let disk: TestDisk;
  beforeEach(() => (disk = new TestDisk()));
  const places = () => ({ disk, logDirectory: "log", dataDirectory: "data" });

  it("waits while PD has lost its records, and for nothing else", async () => {
    const waits: string[] = [];
    const attempt = () => Promise.reject(new RheaError(waits.length < 2 ? "PD_RECORDS_LOST" : "DISK_LOST", "why"));
    await assert.rejects(
      whenPdHasRecords({ pause: () => Promise.resolve() }, attempt, (why) => waits.push(why)),
      { code: "DISK_LOST" },
    );
    assert.deepEqual(waits, ["why", "why"]);
  });

  it("gives a new store an id from PD and an identity in both directories", async () => {
    const { pd } = scriptedPd();
    await registerStore(pd, places(), { clusterId: 1, name: "a" }, createRandom(1));
    assert.equal((await readIdentity(places()))?.data.storeId, 100);
  });

  it("is DISK_LOST for a name that PD knows, unless that store is a tombstone", async () => {
    const known = (state: StoreState) => scriptedPd({ stores: [{ storeId: 5, name: "a", state }] });
    await assert.rejects(
      registerStore(known(StoreState.STORE_DOWN).pd, places(), { clusterId: 1, name: "a" }, createRandom(1)),
      {
        code: "DISK_LOST",
      },
    );
    assert.equal(await readIdentity(places()), undefined);
    await registerStore(known(StoreState.STORE_TOMBSTONE).pd, places(), { clusterId: 1, name: "a" }, createRandom(1));
  });

  type Store = Awaited<ReturnType<typeof openStore>>;
  const join = (pd: PdCalls, { env, engine }: Store) =>
    settled(env, joinCluster({ pd, engine, store: { storeId: 1 }, clusterId: 1, disk, dataDirectory: "data" }));
  const regionIds = ({ engine }: Store) => engine.regions().map((one) => one.regionId);
  const elsewhere = (): Region => ({
    regionId: 7,
    startKey: Buffer.alloc(0),
    endKey: Buffer.alloc(0),
    epoch: null,
    peers: [],
  });

  it("adopts the cluster's feature level before it creates the first region", async () => {
    const subject = await openStore();
    const { pd, truncatedIndex } = scriptedPd();
    truncatedIndex("Bootstrap");
    assert.equal(subject.engine.featureLevel, MIN_LEVEL);
    await assert.rejects(join(pd, subject), /cut at Bootstrap/);
    assert.equal(subject.engine.featureLevel, FEATURE_LEVEL);
  });

  it("begins no cluster for an empty PD when it was a spare store of one", async () => {
    const subject = await openStore();
    await join(scriptedPd({ first: elsewhere() }).pd, subject);
    const empty = scriptedPd();
    await join(empty.pd, subject);
    assert.deepEqual([empty.first(), regionIds(subject)], [undefined, []]);
  });

  it("asks for the first region once and makes it when it wins, also over a cut before PD's answer", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    script.truncatedIndex("Bootstrap");
    await assert.rejects(join(script.pd, subject), /cut at Bootstrap/);
    assert.deepEqual(regionIds(subject), []);
    script.truncatedIndex(undefined);
    await join(script.pd, subject);
    assert.deepEqual(regionIds(subject), [100]);
    assert.equal(script.first()?.regionId, 100);
    const asked = script.calls.length;
    await join(script.pd, subject);
    assert.deepEqual(script.calls.slice(asked), ["PutStore", "ClusterInfo"]);
  });

  it("is not kept from PD by a damaged note of the beginning once it has a region, and says what to do before", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    const note = "data/preparing.json";
    disk.put(note, Buffer.from(""));
    await assert.rejects(join(script.pd, subject), /preparing\.json: the file is damaged; .*replace it/);
    disk.files.delete(note);
    await join(script.pd, subject);
    disk.put(note, Buffer.from("{}"));
    await join(script.pd, subject);
    assert.equal(disk.files.has(note), false);
  });

  it("makes nothing when another store was first, and does not ask again", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    script.truncatedIndex("Bootstrap");
    await assert.rejects(join(script.pd, subject));
    const other = scriptedPd({ first: elsewhere() });
    await join(other.pd, subject);
    assert.equal(subject.engine.hasHistory(), false);
    const asked = other.calls.length;
    await join(other.pd, subject);
    assert.deepEqual(other.calls.slice(asked), ["PutStore", "ClusterInfo"]);
  });

  it("never asks for a first region with a region here, or after its regions have gone, though PD knows none", async () => {
    const subject = await openStore();
    await join(scriptedPd().pd, subject);
    const empty = scriptedPd();
    await join(empty.pd, subject);
    await leave(subject, 100);
    assert.deepEqual(regionIds(subject), []);
    await join(empty.pd, subject);
    assert.ok(!empty.calls.includes("Bootstrap") && !empty.calls.includes("AllocId"), empty.calls.join());
  });
});

describe("a store with an identity", () => {
  const empty = { storeId: 1, featureLevel: MIN_LEVEL, hasHistory: () => false };

  it("has never joined if its first start failed", () => {
    assert.equal(hasEverJoined(empty, [{ storeId: 1 }]), false);
  });

  it("has joined if its feature level has risen, or it has regions or other stores' addresses", () => {
    assert.ok(hasEverJoined({ ...empty, featureLevel: MIN_LEVEL + 1 }, []));
    assert.ok(hasEverJoined({ ...empty, hasHistory: () => true }, []));
    assert.ok(hasEverJoined(empty, [{ storeId: 1 }, { storeId: 2 }]));
  });
});
