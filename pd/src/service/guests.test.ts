import { strict as assert } from "node:assert";
import { silentLogger, type Caller, type RpcMethod, type RpcServer } from "@rhea/common";
import {
  MIN_LEVEL,
  FEATURE_LEVEL,
  PdMethods,
  StepKind,
  StoreToPd,
  type AddGuestRequestInit,
  type PdToStore,
  type StoreInit,
} from "@rhea/proto";
import { TestNet, VirtualTime } from "@rhea/testkit";
import { DEFAULT_SETTINGS } from "../cluster/index.js";
import { MemberRegistry } from "../members/index.js";
import { MemoryMetadata } from "../testing/memory-metadata.js";
import { overWire } from "../testing/requests.js";
import { createPd, type PdOptions } from "./pd.js";

const [HOST, A, B] = [1, 10, 11];
const m = PdMethods;
const SELF = { memberId: 1, name: "a", address: "a:1", incarnation: 1, uuid: "01", version: "0" };
const keysOf = (records: ReadonlyMap<string, unknown>, clusterId: number) =>
  [...records.keys()].filter((key) => key.includes(clusterId.toString(16).padStart(16, "0")));

/** A lone member on `records`. Calls come from whoever `as.caller` says. */
async function start(records = new Map<string, Uint8Array>(), more: Partial<PdOptions> = {}) {
  const time = new VirtualTime();
  const metadata = new MemoryMetadata(records);
  const logLevels: string[] = [];
  const pd = createPd({
    clusterId: HOST,
    self: () => ({ ...SELF, featureLevel: FEATURE_LEVEL }),
    registry: new MemberRegistry(silentLogger),
    settings: { ...DEFAULT_SETTINGS, replicas: 5 },
    metadata,
    clock: time.clock,
    scheduler: time.scheduler,
    logger: silentLogger,
    onLogLevel: (level) => logLevels.push(level),
    ...more,
  });
  const net = new TestNet(time, 0);
  const server = net.of("a").createServer();
  const as: { caller?: Caller | undefined } = {};
  pd.serve({
    unary: (method, handler) => server.unary(method, (request, context) => handler(request, { ...context, ...as })),
    stream: (method, handler) => server.stream(method, handler),
  } as RpcServer);
  await server.listen("a:1");
  await time.advance(1_000);
  const channel = net.of("c").connect("a:1");
  const call = <Init, Req, ResInit, Res>(
    clusterId: number,
    method: RpcMethod<Init, Req, ResInit, Res>,
    request?: Init,
  ) => time.finish(channel.unary(method, { ...request, header: { clusterId } } as Init, { timeoutMs: 1_000 }));
  const admit = (guestId: number, request: AddGuestRequestInit = {}) => call(HOST, m.AddGuest, { guestId, ...request });
  const register = async (clusterId: number, featureLevel = FEATURE_LEVEL) => {
    const { firstId: storeId } = await call(clusterId, m.AllocId);
    const store = {
      storeId,
      name: `s${storeId}`,
      address: `s${storeId}:1`,
      uuid: Uint8Array.of(storeId),
      featureLevel,
    };
    await call(clusterId, m.PutStore, { store });
    return store;
  };
  const begin = async (clusterId: number, store: StoreInit) => {
    const { firstId } = await call(clusterId, m.AllocId, { count: 2 });
    const peers = [{ peerId: firstId + 1, storeId: store.storeId ?? 0 }];
    const region = { regionId: firstId, epoch: { confVer: 1, version: 1 }, peers };
    return (await call(clusterId, m.Bootstrap, { store, region })).won;
  };
  const listen = async (clusterId: number, store: StoreInit, featureLevel = 0) => {
    const stream = channel.stream(m.Heartbeats);
    const session = { heard: [] as PdToStore[], isOpen: true, send: () => stream.send({}) };
    stream.listen({ onMessage: (message) => session.heard.push(message), onClose: () => (session.isOpen = false) });
    stream.send({ header: { clusterId }, store, featureLevel });
    await time.advance(100);
    return session;
  };
  const states = async () => (await call(HOST, m.ListGuests)).guests.map(({ state }) => state);
  const coordinator = (id: number) => pd.guests.find(({ clusterId }) => clusterId === id)?.coordinator ?? assert.fail();
  return { pd, time, metadata, records, logLevels, as, call, admit, register, begin, listen, states, coordinator };
}

/** The host and two guests, each with a store and a region. */
async function startShared() {
  const site = await start();
  const open = async (clusterId: number) => {
    if (clusterId !== HOST) await site.admit(clusterId);
    const store = await site.register(clusterId);
    assert.equal(await site.begin(clusterId, store), true);
    return { store, session: await site.listen(clusterId, store) };
  };
  return { ...site, host: await open(HOST), a: await open(A), b: await open(B) };
}

describe("a PD with guests", () => {
  it("places a guest's keyspace among the guest's regions", async () => {
    const { call, coordinator, pd, a, time } = await startShared();
    const { regionId, peers } = coordinator(A).cluster.regions.find("") ?? assert.fail();
    const region = { regionId, epoch: { confVer: 1, version: 1 }, peers };
    await time.advance(500);
    coordinator(A).heartbeats.onMessage(
      a.store.storeId,
      overWire(StoreToPd, { regions: [{ region, leader: peers[0] ?? null, term: 6 }] }),
    );
    assert.equal((await call(A, m.PlaceKeyspace, { name: "a" })).regionId, 0);
    assert.equal(a.session.heard.flatMap(({ steps }) => steps)[0]?.kind, StepKind.SPLIT);
    assert.equal(pd.leading?.operations.runningCount, 0);
  });

  it("admits nobody who just connects", async () => {
    const { call, listen, records, admit } = await start();
    await admit(A);
    const before = [...records.keys()];
    await assert.rejects(call(B, m.AllocId), { code: "CLUSTER_MISMATCH", message: /pd clusters add/ });
    assert.equal((await listen(B, { storeId: 2, name: "s" })).heard[0]?.error?.code, "CLUSTER_MISMATCH");
    assert.deepEqual([...records.keys()], before);
  });

  it("keeps ids, stores, settings and users apart, also over a restart", async () => {
    const first = await startShared();
    assert.deepEqual(
      [first.a.store, first.b.store],
      [first.host.store, first.host.store],
      "each counts from the start",
    );
    const users = { list: [{ name: "billing", grants: [] }] };
    await first.call(A, m.SetClusterConfig, { config: { replicas: 1, logLevel: "debug", users } });
    await first.call(B, m.DrainStore, { storeId: first.b.store.storeId });
    await first.register(A);
    await first.time.advance(1_000);
    assert.deepEqual(first.logLevels, [], "a guest does not set PD's log level");
    const told = [first.host, first.a, first.b].map(({ session }) => session.heard.findLast((one) => one.config));
    assert.deepEqual(
      told.map((one) => one?.config?.replicas),
      [5, 1, 3],
    );
    await first.pd.close();

    const { call } = await start(first.records);
    const describe = async (id: number) => {
      const { config, hostClusterId } = await call(id, m.ClusterInfo);
      const { stores } = await call(id, m.GetStores);
      return [hostClusterId, config?.replicas, config?.users?.list.length, stores.map((one) => one.drainTotal)];
    };
    assert.deepEqual(await describe(HOST), [0, 5, 0, [0]]);
    assert.deepEqual(await describe(A), [HOST, 1, 1, [0, 0]]);
    assert.deepEqual(await describe(B), [HOST, 3, 0, [1]]);
  });

  it("keeps operations apart", async () => {
    const { call, a, coordinator } = await startShared();
    const region = coordinator(A).cluster.regions.find("") ?? assert.fail();
    await call(A, m.AddOperation, {
      kind: "split",
      regionId: region.regionId,
      splitKey: Buffer.from("m"),
      origin: "user",
    });
    const running = async (id: number) => (await call(id, m.ListOperations)).operations.length;
    assert.deepEqual([await running(HOST), await running(A), await running(B), a.session.isOpen], [0, 1, 0, true]);
  });

  it("takes no long text from an administrator: it would be kept and logged", async () => {
    const { call, a, coordinator } = await startShared();
    const { regionId } = coordinator(A).cluster.regions.find("") ?? assert.fail();
    const [long, refusal] = ["x".repeat(4_097), { code: "INVALID_ARGUMENT", message: /4097 characters/ }];
    await assert.rejects(call(A, m.AddOperation, { kind: "split", regionId, reason: long }), refusal);
    await assert.rejects(call(A, m.DrainStore, { storeId: a.store.storeId, origin: long }), refusal);
    const split = call(A, m.AddOperation, { kind: "split", regionId, splitKey: Buffer.from(long) });
    await assert.rejects(split, { code: "INVALID_ARGUMENT", message: /1 to 4096 bytes/ });
  });

  it("has a feature level for each cluster, and takes no member that a guest is too new for", async () => {
    const { call, register, time, records, pd } = await start(undefined, {
      self: () => ({ ...SELF, featureLevel: MIN_LEVEL }),
    });
    await register(HOST, MIN_LEVEL);
    await time.advance(1_000);
    assert.equal((await call(HOST, m.ClusterInfo)).featureLevel, MIN_LEVEL);
    await pd.close();

    const upgraded = await start(records);
    await upgraded.admit(A);
    await upgraded.time.advance(1_000);
    const level = async (id: number) => (await upgraded.call(id, m.ClusterInfo)).featureLevel;
    assert.deepEqual([await level(HOST), await level(A)], [MIN_LEVEL, FEATURE_LEVEL]);
    const member = { name: "b", address: "b:1", uuid: new Uint8Array(16), featureLevel: MIN_LEVEL };
    await assert.rejects(upgraded.call(HOST, m.AddMember, member), { code: "VERSION_UNSUPPORTED" });
  });

  it("tells a guest's stores of PD's members, and lets no guest touch them or other guests", async () => {
    const { call, a, time } = await startShared();
    const forHost = Object.entries(m).filter(([, method]) => !method.isForGuests);
    assert.deepEqual(
      forHost.map(([name]) => name).sort(),
      "AddGuest AddMember AnnounceMember GetMembers ListGuests RemoveGuest RemoveMember TransferPdLeader".split(" "),
    );
    for (const [, method] of forHost)
      await assert.rejects(call(A, method as typeof m.GetMembers), { code: "PERMISSION_DENIED" });
    await call(HOST, m.AddMember, { name: "b", address: "b:1", uuid: new Uint8Array(16), featureLevel: FEATURE_LEVEL });
    await time.advance(100);
    assert.deepEqual(
      a.session.heard.at(-1)?.members.map(({ name }) => name),
      ["a", "b"],
    );
  });

  it("serves a certificate its own cluster alone", async () => {
    const { call, admit, as } = await start();
    const admin = (clusterId: number) => ({ clusterId, role: "admin", name: "root" });
    as.caller = admin(HOST);
    await assert.rejects(admit(A), { code: "INVALID_ARGUMENT", message: /give the CA/ });
    for (const id of [A, B]) await admit(id, { authorities: `CA of ${id}` });
    for (const [caller, id] of [
      [admin(A), HOST],
      [admin(A), B],
      [admin(HOST), A],
      [undefined, A],
    ] as const) {
      as.caller = caller;
      await assert.rejects(call(id, m.GetStores), { code: "CLUSTER_MISMATCH" });
    }
    as.caller = admin(A);
    assert.equal((await call(0, m.ClusterInfo)).clusterId, A);
  });

  it("tells a guest where the leader is while it does not lead, and an unknown cluster nothing", async () => {
    const { call, metadata, a, time } = await startShared();
    metadata.setLeader(false);
    await time.advance(100);
    assert.equal(a.session.heard.at(-1)?.error?.code, "PD_NOT_LEADER");
    await assert.rejects(call(A, m.GetStores), { code: "PD_NOT_LEADER" });
    await assert.rejects(call(99, m.GetStores), { code: "CLUSTER_MISMATCH" });
  });
});

describe("a guest that is removed", () => {
  it("leaves only its id, which is never served again, and the others notice nothing", async () => {
    const { call, admit, records, host, a, b, time, pd } = await startShared();
    await time.advance(5_000);
    await assert.rejects(call(HOST, m.RemoveGuest, { guestId: A }), { message: /1 stores that are running/ });
    const heard = [host, b].map(({ session }) => session.heard.length);
    const others = new Map([...records].filter(([key]) => !keysOf(records, A).includes(key)));
    for (let times = 0; times < 2; times++) await call(HOST, m.RemoveGuest, { guestId: A, force: true });
    await time.advance(5_000);
    assert.deepEqual(
      [host, a, b].map(({ session }) => session.isOpen),
      [true, false, true],
    );
    assert.deepEqual(
      [host, b].map(({ session }) => session.heard.length),
      heard,
    );
    assert.deepEqual(keysOf(records, A), ["former/000000000000000a"]);
    assert.deepEqual(new Map([...records].filter(([key]) => !key.startsWith("former/"))), others);
    await assert.rejects(call(A, m.GetStores), { code: "CLUSTER_MISMATCH" });
    await assert.rejects(admit(A), { code: "OPERATION_REFUSED", message: /for good/ });
    await pd.close();
    await assert.rejects((await start(records)).admit(A), { code: "OPERATION_REFUSED" });
  });

  it("is not taken for stopped by a new leader that its stores have yet to find", async () => {
    const { records, pd, admit } = await startShared();
    await admit(12, { hasData: true });
    await pd.close();
    const { call, time, states } = await start(records);
    const refusal = { code: "OPERATION_REFUSED", message: /may be running/ };
    for (const guestId of [A, 12]) await assert.rejects(call(HOST, m.RemoveGuest, { guestId }), refusal);
    await time.advance(DEFAULT_SETTINGS.disconnectedAfterMs);
    for (const guestId of [A, 12]) await call(HOST, m.RemoveGuest, { guestId });
    assert.deepEqual(await states(), ["serving"]);
  });

  it("is cleared away by the next leader if that was interrupted", async () => {
    const { call, metadata, records, pd } = await startShared();
    metadata.delete = () => Promise.reject(new Error("crash"));
    await assert.rejects(call(HOST, m.RemoveGuest, { guestId: A, force: true }));
    await pd.close();
    assert.ok(keysOf(records, A).length > 3);
    assert.deepEqual(await (await start(records)).states(), ["serving"]);
    assert.deepEqual(keysOf(records, A), ["former/000000000000000a"]);
  });
});

describe("lost records of a shared PD", () => {
  it("stop one guest alone, which is rebuilt alone", async () => {
    const { call, admit, states, host, a } = await startShared();
    await admit(12);
    const store = { storeId: 700, name: "old", address: "old:1", uuid: Uint8Array.of(7) };
    await assert.rejects(call(12, m.PutStore, { store, hasHistory: true }), { code: "PD_RECORDS_LOST" });
    assert.deepEqual(await states(), ["serving", "serving", "records-lost"]);
    await assert.rejects(call(A, m.RebuildRecords), { message: /PD has its records/ });
    await call(12, m.RebuildRecords, { incomplete: true });
    assert.deepEqual(await states(), ["serving", "serving", "new"]);
    assert.deepEqual([host.session.isOpen, a.session.isOpen], [true, true]);
  });

  it("once rebuilt, send a store back to register that was turned away a moment before", async () => {
    const { call, admit, listen } = await start();
    await admit(A, { hasData: true });
    const store = { storeId: 700, name: "old", address: "old:1", uuid: Uint8Array.of(7), featureLevel: FEATURE_LEVEL };
    await listen(A, store, FEATURE_LEVEL);
    await call(A, m.RebuildRecords, { incomplete: true });
    const late = await listen(A, store, FEATURE_LEVEL);
    assert.deepEqual([late.heard[0]?.error?.message, late.isOpen], ["PD has its records again: re-register", false]);
    assert.equal((await listen(A, store)).isOpen, true);
  });

  it("are not rebuilt at a feature level that would lock PD's members out", async () => {
    const { call, admit, listen } = await start();
    await admit(A, { hasData: true });
    await listen(A, { storeId: 700, name: "old", address: "old:1", uuid: Uint8Array.of(7) }, FEATURE_LEVEL + 1);
    const refusal = { code: "OPERATION_REFUSED", message: /upgrade PD/ };
    await assert.rejects(call(A, m.RebuildRecords, { incomplete: true }), refusal);
    await call(HOST, m.AddMember, { name: "b", address: "b:1", uuid: new Uint8Array(16), featureLevel: FEATURE_LEVEL });
  });

  it("let no forgotten guest reinitialize over its data", async () => {
    const { call, admit, register, records, pd } = await start(undefined, { beginsWithoutRecords: true });
    await assert.rejects(call(A, m.AllocId), { code: "CLUSTER_MISMATCH" });
    await assert.rejects(admit(A), { code: "OPERATION_REFUSED", message: /say whether its stores hold data/ });
    await admit(A, { hasData: true });
    await admit(B, { hasData: false });
    await register(B);
    await admit(A, { hasData: false });
    await pd.close();
    await assert.rejects((await start(records)).register(A), { code: "PD_RECORDS_LOST" });
  });
});

describe("a guest's coordinator that breaks", () => {
  const broken = () => assert.fail("broken");
  for (const where of ["tick", "onMessage"] as const) {
    it(`in ${where} is replaced, and the others go on`, async () => {
      const { coordinator, time, host, a, b, states } = await startShared();
      const before = coordinator(A);
      if (where === "tick") before.tick = broken;
      else before.heartbeats.onMessage = broken;
      a.session.send();
      await time.advance(2_000);
      assert.deepEqual(
        [host, a, b].map(({ session }) => session.isOpen),
        [true, false, true],
      );
      assert.notEqual(coordinator(A), before);
      assert.deepEqual(await states(), ["serving", "serving"]);
    });
  }

  it("on a damaged record says so, and keeps no other from being served", async () => {
    const { records, pd } = await startShared();
    await pd.close();
    records.set("of/000000000000000a/store/0000000000000009", new Uint8Array());
    const { call, states } = await start(records);
    assert.deepEqual(await states(), ["failed", "serving"]);
    await assert.rejects(call(A, m.GetStores), { code: "UNAVAILABLE", message: /holds no store/ });
    await call(HOST, m.RemoveGuest, { guestId: A });
    assert.deepEqual(await states(), ["serving"]);
  });
});
