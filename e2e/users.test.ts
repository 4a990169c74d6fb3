/** Teams share a cluster of real processes: each reaches its own prefixes, and nothing else. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { callOnce, type RheaError } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import { grpcNet } from "@rhea/rpc";
import { setBoundary } from "./harness/boundaries.js";
import { killAll, until } from "./harness/process.js";
import { PD, STORES, TlsCluster } from "./harness/tls-cluster.js";

const DENIED = { code: "PERMISSION_DENIED" };

type Calls = readonly ((kv: RheaClient, team: string) => Promise<unknown>)[];
const READS: Calls = [
  (kv, team) => kv.get(`${team}/1`),
  (kv, team) => kv.get(`${team}/1`, { readOnlySafe: false }),
  (kv, team) => kv.containsKey(`${team}/1`),
  (kv, team) => kv.multiGet(["own/1", `${team}/1`]),
  (kv, team) => kv.getLatestSequence(`${team}/1`),
  (kv, team) => kv.watchLock(`${team}/1`).next(),
  (kv, team) => kv.locks({ prefix: `${team}/` }).next(),
  (kv, team) => kv.scan({ start: `${team}/`, end: `${team}0` }),
  (kv, team) => kv.reverseScan({ start: `${team}/`, end: `${team}0` }),
];
const WRITES: Calls = [
  (kv, team) => kv.put(`${team}/1`, "new"),
  (kv, team) => kv.putIfAbsent(`${team}/2`, "new"),
  (kv, team) => kv.getAndPut(`${team}/1`, "new"),
  (kv, team) => kv.compareAndPut(`${team}/1`, "old", "new"),
  (kv, team) => kv.compareAndPutAll(["own/3", `${team}/4`].map((key) => ({ key, update: "new" }))),
  (kv, team) => kv.putAll(["own/5", `${team}/1`].map((key) => ({ key, value: "new" }))),
  (kv, team) => kv.getSequence(`${team}/1`, 1),
  (kv, team) => kv.resetSequence(`${team}/1`),
  (kv, team) => kv.delete(`${team}/1`),
  (kv, team) => kv.deleteAll(["own/1", `${team}/1`]),
  (kv, team) => kv.deleteRange(`${team}/`, `${team}0`),
];

describe("users of a cluster", function () {
  this.timeout(120_000);
  let cluster: TlsCluster;
  let root: RheaClient;
  const grants = [
    { prefix: "own/", access: "write" },
    { prefix: "shown/", access: "read" },
  ];

  /** Makes this the only user, and connects as it when all stores have that on disk. */
  const onlyUser = async (name: string) => {
    await root.admin.setClusterConfig({ users: { list: [{ name, grants, weight: 2 }] } });
    await cluster.untilKnown(name);
    return cluster.connect("client", name);
  };

  before(async () => {
    cluster = new TlsCluster();
    root = await cluster.open();
  });
  after(() => cluster.close());

  it("reach their prefixes by every call, and no other key by any", async () => {
    const ada = await onlyUser("ada");
    for (const key of ["shown/1", "secret/1"]) await root.put(key, "old");
    for (const call of [...READS, ...WRITES]) {
      await call(ada, "own");
      await assert.rejects(call(ada, "secret"), DENIED, String(call));
    }
    for (const call of READS) await call(ada, "shown");
    for (const call of WRITES) await assert.rejects(call(ada, "shown"), DENIED, String(call));
    await assert.rejects(ada.renew("own/absent", { ttlMs: 1 }), { code: "NOT_FOUND" });
    await assert.rejects(ada.renew("shown/1", { ttlMs: 1 }), DENIED);
    await assert.rejects(ada.breakLock("own/1"), { ...DENIED, message: /administrator/ });
    assert.equal(await root.breakLock("own/1"), undefined);
    await assert.rejects(ada.scan({ start: "own/" }), DENIED);
    await assert.rejects(ada.deleteRange({ start: "own/", all: true }), DENIED);
    await assert.rejects(ada.admin.setClusterConfig({ users: { list: [] } }), DENIED);
    const { config, user } = await ada.admin.clusterInfo();
    assert.deepEqual([config?.users, user?.name], [null, "ada"]);
    const left = (await root.scan()).map(({ key, value }) => `${key.toString()}=${value.toString()}`);
    assert.deepEqual(left, ["secret/1=old", "shown/1=old"]);
  });

  it("delete nothing with a deletion that exceeds their grants, whatever its regions", async () => {
    const cy = await onlyUser("cy");
    const keys = ["own/x/a", "own/x/m", "own/x/z"];
    await root.putAll(keys.map((key) => ({ key, value: "" })));
    for (const key of ["own/x/b", "own/x/y"]) await setBoundary(root.admin, key, true);
    const many = Array.from({ length: 20_000 }, (_, at) => `own/x/m${at}`);
    for (const deletion of [
      () => cy.deleteRange({ prefix: "own" }),
      () => cy.deleteRange({ all: true }),
      () => cy.deleteRange("own/", "shown0"),
      () => cy.deleteAll([...keys, "secret/1"]),
      () => cy.purgeHistory([...keys, "shown/1"]),
      () => cy.deleteAll([...keys, ...many, "shown/1"]),
    ]) {
      const error = (await deletion().catch((thrown: unknown) => thrown)) as RheaError;
      assert.deepEqual([error.code, error.details.maybeApplied], [DENIED.code, false], String(deletion));
      assert.equal((await root.scan({ prefix: "own/x/" })).length, keys.length, String(deletion));
    }
    await cy.deleteRange({ prefix: "own/x/" });
    assert.deepEqual(await root.scan({ prefix: "own/x/" }), []);
    for (const key of ["own/x/b", "own/x/y"]) await setBoundary(root.admin, key, false);
  });

  it("lose everything when they are removed, on connections that are open too", async () => {
    const bob = await onlyUser("bob");
    await bob.put("own/1", "x");
    await onlyUser("other");
    for (const call of [...READS, ...WRITES]) await assert.rejects(call(bob, "own"), DENIED, String(call));
  });

  it("are served and held to their grants by stores that restart while PD is away @long", async () => {
    const eve = await onlyUser("eve");
    await eve.put("own/1", "kept");
    await killAll();
    await cluster.start(STORES);
    assert.equal((await eve.get("own/1"))?.toString(), "kept");
    await assert.rejects(eve.get("secret/1"), DENIED);
    const loads = await root.admin.tenantLoads(cluster.address(STORES[0] ?? ""));
    assert.equal(loads.find(({ name }) => name === "eve")?.weight, 2);
    await cluster.start([PD]);
    assert.equal((await root.admin.clusterInfo()).config?.users?.list[0]?.name, "eve");
  });
});

describe("a user's routes", function () {
  this.timeout(120_000);
  const cluster = new TlsCluster();
  after(() => cluster.close());

  it("name no key outside its grants, and lead to every key that it is granted later", async () => {
    const root = await cluster.open();
    const grant = async (marker: string, ...prefixes: string[]) => {
      const grants = prefixes.map((prefix) => ({ prefix, access: "write" }));
      await root.admin.setClusterConfig({ users: { list: ["kim", marker].map((name) => ({ name, grants })) } });
      await cluster.untilKnown(marker);
    };
    await grant("first", "own/");
    const kim = await cluster.connect("client", "kim");
    const keys = ["login/a", "login/hidden-15", "login/z", "own/a", "own/z", "secret/a", "secret/z"];
    await root.putAll(keys.map((key) => ({ key, value: "1" })));
    const keysOf = async (prefix: string) =>
      (await kim.scan({ prefix, consistent: false })).map(({ key }) => key.toString());
    await keysOf("own/");
    const splitKey = ["login/hidden-1", "login/hidden-2", "own/m", "secret/hidden-3"];
    const regionId = (await root.admin.regions()).routes[0]?.region?.regionId ?? 0;
    await root.admin.addOperation({ kind: "split", regionId, splitKey });
    await until("the split", async () => (await root.admin.regions()).routes.length > splitKey.length);

    assert.deepEqual(await keysOf("own/"), ["own/a", "own/z"]);
    for (const team of ["login", "secret"])
      for (const call of [...READS, ...WRITES]) await assert.rejects(call(kim, team), DENIED, String(call));
    const net = grpcNet({ tls: await cluster.certificate("client", "kim") });
    const fromStore = (key: string) =>
      callOnce(net, cluster.address(STORES[0] ?? ""), KvMethods.Routes, { startKey: Buffer.from(key) }, 30_000);
    const responses = await Promise.all([kim.admin.regions(), fromStore(""), fromStore("login/z")]);
    const regions = responses.flatMap(({ routes }) => routes.flatMap(({ region }) => region ?? []));
    const bounds = new Set(regions.flatMap(({ startKey, endKey }) => [String(startKey), String(endKey)]));
    assert.deepEqual([...bounds].sort(), ["", "\0\0", "own/", "own/m", "own0"]);

    await grant("second", "own/", "login/", "secret/");
    const found = [await keysOf("login/"), await keysOf("own/"), await keysOf("secret/")].flat();
    // The refused writes above may have been applied to own/.
    assert.deepEqual(
      found.filter((key) => keys.includes(key)),
      keys,
    );
  });
});
