import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import { nodeDisk, nodeRng } from "@rhea/common/env-node";
import { StoreState, type Region } from "@rhea/proto";
import { readIdentity } from "@rhea/raft";
import { over } from "../env-node/testing/crash-states.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { FakeRaft } from "../testing/fake-raft.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { openEngine } from "../engine/open-engine.js";
import { enlist, joinCluster, whenPdHasRecords, type PdCalls } from "./registration.js";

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
    PutStore: () => ({}),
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
  return { pd, calls, cutAt: (name: string | undefined) => (cut = name), first: () => first };
}

describe("registration", () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "rhea-join-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));
  const places = () => ({ disk: nodeDisk, logDirectory: join(root, "log"), dataDirectory: join(root, "data") });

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
    await enlist(pd, places(), { clusterId: 1, name: "a" }, nodeRng);
    assert.equal((await readIdentity(places()))?.data.storeId, 100);
  });

  it("is DISK_LOST for a name that PD knows, unless that store is a tombstone", async () => {
    const known = (state: StoreState) => scriptedPd({ stores: [{ storeId: 5, name: "a", state }] });
    await assert.rejects(enlist(known(StoreState.STORE_DOWN).pd, places(), { clusterId: 1, name: "a" }, nodeRng), {
      code: "DISK_LOST",
    });
    assert.equal(await readIdentity(places()), undefined);
    await enlist(known(StoreState.STORE_TOMBSTONE).pd, places(), { clusterId: 1, name: "a" }, nodeRng);
  });

  async function join_(pd: PdCalls, subject: Awaited<ReturnType<typeof openStore>>): Promise<void> {
    const { engine } = subject;
    const joined = joinCluster({
      pd,
      engine,
      store: { storeId: 1 },
      clusterId: 1,
      disk: nodeDisk,
      dataDirectory: join(root, "data"),
    });
    await over(subject.env, joined);
  }

  async function openStore() {
    await nodeDisk.mkdir(join(root, "data"));
    const env = createVirtualEnv();
    const raft = new FakeRaft(env.scheduler);
    const engine = await openEngine(
      {
        env,
        clusterId: 1,
        storeId: 1,
        incarnation: 1,
        bootNonce: Buffer.alloc(16),
        kv: createFakeKv({}),
        logDirectory: "log",
        snapshotDirectory: "snapshots",
        resolveStore: () => undefined,
        onFatal: (error) => assert.ifError(error),
      },
      raft,
    );
    return { env, engine, raft };
  }

  const regionIds = ({ engine }: Awaited<ReturnType<typeof openStore>>) => engine.regions().map((one) => one.regionId);
  const elsewhere = (): Region => ({
    regionId: 7,
    startKey: Buffer.alloc(0),
    endKey: Buffer.alloc(0),
    epoch: null,
    peers: [],
  });

  it("begins no cluster for an empty PD when it was a spare store of one", async () => {
    const subject = await openStore();
    await join_(scriptedPd({ first: elsewhere() }).pd, subject);
    const empty = scriptedPd();
    await join_(empty.pd, subject);
    assert.deepEqual([empty.first(), regionIds(subject)], [undefined, []]);
  });

  it("asks for the first region once and makes it when it wins, also over a cut before PD's answer", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    script.cutAt("Bootstrap");
    await assert.rejects(join_(script.pd, subject), /cut at Bootstrap/);
    assert.deepEqual(regionIds(subject), []);
    script.cutAt(undefined);
    await join_(script.pd, subject);
    assert.deepEqual(regionIds(subject), [100]);
    assert.equal(script.first()?.regionId, 100);
    const asked = script.calls.length;
    await join_(script.pd, subject);
    assert.deepEqual(script.calls.slice(asked), ["PutStore", "ClusterInfo"]);
  });

  it("is not kept from PD by a damaged note of the beginning once it has a region, and says what to do before", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    const note = join(root, "data", "preparing.json");
    writeFileSync(note, "");
    await assert.rejects(join_(script.pd, subject), /preparing\.json: the file is damaged; .*replace it/);
    rmSync(note);
    await join_(script.pd, subject);
    writeFileSync(note, "{}");
    await join_(script.pd, subject);
    assert.equal(existsSync(note), false);
  });

  it("makes nothing when another store was first, and does not ask again", async () => {
    const subject = await openStore();
    const script = scriptedPd();
    script.cutAt("Bootstrap");
    await assert.rejects(join_(script.pd, subject));
    const other = scriptedPd({ first: elsewhere() });
    await join_(other.pd, subject);
    assert.equal(subject.engine.hasHistory(), false);
    const asked = other.calls.length;
    await join_(other.pd, subject);
    assert.deepEqual(other.calls.slice(asked), ["PutStore", "ClusterInfo"]);
  });

  it("never asks for a first region with a region here, or after its regions have gone, though PD knows none", async () => {
    const subject = await openStore();
    await join_(scriptedPd().pd, subject);
    const empty = scriptedPd();
    await join_(empty.pd, subject);
    const { raft } = subject;
    const [self, other] = [1, 2].map((storeId) => ({ peerId: 100 + storeId, storeId, role: "voter" as const }));
    assert.ok(self !== undefined && other !== undefined);
    raft.changeMembers(100, { action: "addVoter", peer: other }, [self, other]);
    raft.changeMembers(100, { action: "remove", peer: self }, [other]);
    await subject.env.time.settle();
    assert.deepEqual(regionIds(subject), []);
    await join_(empty.pd, subject);
    assert.ok(!empty.calls.includes("Bootstrap") && !empty.calls.includes("AllocId"), empty.calls.join());
  });
});
