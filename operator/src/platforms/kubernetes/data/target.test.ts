import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { DataConnections, type DataStore } from "@rhea/resources/data";
import { createRandom } from "@rhea/testkit";
import type { RheaDataSpec } from "../../../api/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { KEYSPACES } from "../keyspaces/observed.js";
import { KeyspaceFixture } from "../keyspaces/testing/keyspace-fixture.js";
import { TEAMS, prefixStore } from "../users/testing/teams-fixture.js";
import { reconcileData } from "./reconcile.js";
import { findTarget, managerOf, type TargetDeps } from "./target.js";

async function start() {
  const fixture = await new KeyspaceFixture().start();
  assert.equal(await fixture.reconcile(), "Ready");
  const { kube, caches } = fixture.api;
  const connect = () => ({ close: () => Promise.resolve() }) as DataStore;
  const deps: TargetDeps = {
    kube,
    caches,
    cachesOf: () => caches,
    clock: { monotonicMs: () => 0, wallMs: () => fixture.wallMs },
    settings: { defaultImage: "rhea:1" },
    connectData: { native: connect, keyspace: connect },
    connections: new DataConnections({ addAfter: () => undefined }, { logger: silentLogger }),
  };
  /** The store of the RheaData `ns/prices` with this uid, or the reason why it has none. */
  const storeOf = async (uid: string, spec: Pick<RheaDataSpec, "prefix" | "keyspaceName">) => {
    const object = { metadata: { namespace: "ns", name: "prices", uid }, spec: { clusterName: "demo", ...spec } };
    const target = await findTarget(deps, object, new AbortController().signal);
    return target.kind === "found" ? deps.connections.open("ns/prices", target).store : target.reason;
  };
  const deleteKeyspace = async () => {
    await fixture.remove(KEYSPACES, "a");
    await fixture.remove(RESOURCES.secrets, "a-etcd");
  };
  return { fixture, deps, storeOf, deleteKeyspace };
}

describe("a RheaData whose deleted keyspace has lost its Secret", () => {
  const IN_KEYSPACE = { prefix: "other/", keyspaceName: "a" };

  it("keeps its own connection", async () => {
    const { storeOf, deleteKeyspace } = await start();
    await storeOf("first", IN_KEYSPACE);
    const store = await storeOf("second", IN_KEYSPACE);
    assert.equal(typeof store, "object");
    await deleteKeyspace();
    for (let times = 0; times < 2; times++) assert.equal(await storeOf("second", IN_KEYSPACE), store);
  });

  it("does not inherit the connection of an earlier object of its name", async () => {
    const { storeOf, deleteKeyspace } = await start();
    assert.equal(typeof (await storeOf("first", { prefix: "granted/" })), "object");
    await deleteKeyspace();
    assert.equal(await storeOf("second", IN_KEYSPACE), "KeyspaceNotFound");
  });
});

describe("a RheaData that is applied together with its namespace", () => {
  it("waits without a Warning, which one for a missing cluster gets", async () => {
    const { fixture, deps } = await start();
    fixture.api.edit(CLUSTERS, "demo", { spec: { teams: TEAMS } });
    const events: string[] = [];
    const record = ({ type, reason }: { type: string; reason: string }) => void events.push(`${type} ${reason}`);
    const kube = Object.assign(deps.kube, { applyStatus: () => Promise.resolve({}) });
    const own = { kube, teams: fixture.teams, rng: createRandom(1), logger: silentLogger, isLeader: () => true };
    for (const clusterName of ["demo", "missing"]) {
      const spec = { clusterName, clusterNamespace: "ns", prefix: "new/" };
      const object = { metadata: { namespace: "new", name: clusterName }, spec };
      await reconcileData({ ...deps, ...own, events: { record } }, object, new AbortController().signal);
    }
    assert.deepEqual(events, ["Normal ClusterNotReady", "Warning ClusterNotFound"]);
  });
});

describe("a RheaData of a standby", () => {
  it("is not let go in the middle of a switchover", async () => {
    const { fixture, deps } = await start();
    fixture.setRole("Demoting");
    const metadata = { namespace: "ns", name: "a", deletionTimestamp: "2026-05-01T12:00:00Z" };
    const object = { metadata, spec: { clusterName: "demo", prefix: "app/" } };
    const target = await findTarget(deps, object, new AbortController().signal);
    assert.equal(target.kind === "refused" && target.reason, "ClusterNotReady");
    const kept = await findTarget(deps, { ...object, metadata: { namespace: "ns" } }, new AbortController().signal);
    assert.match(JSON.stringify(kept), /starting or changing its role/);
  });

  it("waits, and then succeeds the other cluster's namespace, but no tenant", async () => {
    const { fixture, deps } = await start();
    fixture.api.edit(CLUSTERS, "demo", { spec: { dataGrants: [{ namespace: "tenant", prefix: "app/" }] } });
    const predecessorsOf = async (namespace: string) => {
      const spec = { clusterName: "demo", clusterNamespace: "ns", prefix: "app/" };
      const target = await findTarget(deps, { metadata: { namespace, name: "a" }, spec }, new AbortController().signal);
      if (target.kind === "refused") return target.reason;
      return ["east", "tenant"].filter((other) => target.succeeds?.(managerOf(other)));
    };
    assert.deepEqual(await predecessorsOf("ns"), []);
    fixture.setRole("Standby");
    assert.equal(await predecessorsOf("ns"), "Standby");
    fixture.setRole("Primary");
    assert.deepEqual([await predecessorsOf("ns"), await predecessorsOf("tenant")], [["east"], []]);
  });
});

describe("a RheaData of a team", () => {
  it("may write under its namespace's prefix, unless that is reserved or has other keys", async () => {
    const { fixture, deps } = await start();
    fixture.api.edit(CLUSTERS, "demo", { spec: { teams: { ...TEAMS, sharedPrefixes: ["shared/"] } } });
    const labels = TEAMS.namespaceSelector.matchLabels;
    for (const name of ["shop", "shared", "prices", "old"]) fixture.namespaces.set(name, { metadata: { labels } });
    fixture.namespaces.set("stranger", {});
    const prefixes = { used: new Set(["prices", "old"]), recorded: new Map<string, string>(), isDown: false };
    const inventory = {
      sequence: 1,
      generation: 1,
      manager: managerOf("old"),
      salt: "",
      digest: "",
      keys: [],
      secretKeys: [],
    };
    const records = new Map([[".rheadata/old/@a", Buffer.from(JSON.stringify(inventory))]]);
    const native = () => ({ read: () => Promise.resolve(records) }) as unknown as DataStore;
    const own = {
      teams: fixture.teams,
      connectPrefixes: () => prefixStore(prefixes),
      connectData: { ...deps.connectData, native },
    };
    const resultOf = async ([namespace = "", prefix = ""]: string[]) => {
      const object = {
        metadata: { namespace, name: "a" },
        spec: { clusterName: "demo", clusterNamespace: "ns", prefix },
      };
      const target = await findTarget({ ...deps, ...own }, object, new AbortController().signal);
      return target.kind === "found" ? "found" : target.reason;
    };
    const cases = ["shop shop/a/", "shop shop", "shop shared/", "shared shared/", "stranger stranger/", "new new/"];
    const results = await Promise.all(cases.map((each) => resultOf(each.split(" "))));
    assert.deepEqual(results, ["found", "NotGranted", "NotGranted", "NotGranted", "NotGranted", "ClusterNotReady"]);
    assert.deepEqual([await resultOf(["prices", "prices/"]), await resultOf(["old", "old/"])], ["NotGranted", "found"]);
    // Not even an inventory of the same name gives a later namespace the keys.
    prefixes.used.add("shop");
    records.set(".rheadata/shop/@a", Buffer.from(JSON.stringify({ ...inventory, manager: managerOf("shop") })));
    fixture.namespaces.set("shop", { metadata: { labels, uid: "later" } });
    assert.equal(await resultOf(["shop", "shop/"]), "NotGranted");
    // A grant gives them to it for good.
    for (const dataGrants of [[{ namespace: "shop", prefix: "shop/" }], []]) {
      fixture.api.edit(CLUSTERS, "demo", { spec: { dataGrants } });
      assert.equal(await resultOf(["shop", "shop/"]), "found");
    }
  });
});

describe("a RheaData of a cluster that is not in mode Reconcile", () => {
  const dataGrants = ["a/", "b/"].map((prefix) => ({ namespace: "shop", prefix }));
  const resultsIn = async (mode: string) => {
    const { fixture, deps } = await start();
    const appliedSpec = JSON.stringify({ ...fixture.api.get(CLUSTERS, "demo")?.spec, dataGrants });
    const edited = ["b/", "c/"].map((prefix) => ({ namespace: "shop", prefix }));
    fixture.api.edit(CLUSTERS, "demo", { spec: { mode, dataGrants: edited }, status: { appliedSpec } });
    const resultOf = async (prefix: string) => {
      const object = { metadata: { namespace: "shop" }, spec: { clusterName: "demo", clusterNamespace: "ns", prefix } };
      const target = await findTarget(deps, object, new AbortController().signal);
      return target.kind === "found" ? "found" : target.reason;
    };
    return Promise.all(["a/", "b/", "c/"].map(resultOf));
  };

  it("is applied in mode Plan, where it was granted before the edit and still is", async () => {
    assert.deepEqual(await resultsIn("Plan"), ["NotGranted", "found", "NotGranted"]);
  });

  it("waits in mode Paused", async () => {
    assert.deepEqual(await resultsIn("Paused"), ["NotGranted", "ClusterPaused", "NotGranted"]);
  });
});
