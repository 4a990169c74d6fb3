/** One cluster's life under load, with an injected sidecar, a UID range, a quota and a CA made by Go. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { fileURLToPath } from "node:url";
import type { RheaClient } from "@rhea/client";
import { PeerRole } from "@rhea/proto";
import {
  checksum,
  enforcePlatformAdmission,
  FIRST_UID,
  image,
  mustRun,
  needsNodes,
  note,
  previousImage,
  SIDECAR,
  startLoad,
  until,
  useLane,
  type Checksum,
  type Load,
  type Secret,
} from "../harness/index.js";

const GO_CA = fileURLToPath(new URL("../../../operator/src/certificates/testing/go-ca.go", import.meta.url));
const DATA = { start: "data/", end: "data0" };
const autoscale = (targetRegionsPerStore: number) => ({
  autoscale: { minReplicas: 3, maxReplicas: 4, targetRegionsPerStore, scaleInDelaySeconds: 5, cooldownSeconds: 1 },
});

describe("a managed platform", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  let clusterImage: string;
  let client: RheaClient;
  let load: Load;
  let data: Checksum;

  const apply = (stores: object = {}) =>
    demo.apply({
      image: clusterImage,
      userIds: "Platform",
      tls: { issuerSecret: "issuer" },
      etcd: { enabled: true },
      pd: { replicas: 1, storage: { size: "1Gi" } },
      stores: { replicas: 3, storage: { size: "1Gi" }, ...autoscale(10_000), ...stores },
      regions: { maxKeys: 200 },
      failover: { deadAfterSeconds: 20 },
    });
  const setQuota = (pods: number) =>
    lane.apply({
      apiVersion: "v1",
      kind: "ResourceQuota",
      metadata: { name: "team" },
      spec: { hard: { pods, "requests.storage": "10Gi" } },
    });
  const evaluate = (pod: string, script: string) =>
    lane.kubectl(["exec", pod, "-c", "store", "--", "node", "-p", script]);
  const firstStore = async () => (await demo.pods("store"))[0]?.metadata.name ?? assert.fail("no store pod");
  const uids = async () => (await demo.pods()).map(({ metadata }) => metadata.uid);
  const untilBlocked = (pattern: RegExp) => demo.untilSays("Blocked", pattern, 90_000);

  /**
   * Waits for `count` stores, none of them `gone`. Then checks placement by PD's routes and the pods, independently of
   * the operator.
   */
  async function settles(count: number, gone?: string): Promise<void> {
    await demo.until(
      `${count} stores hold regions`,
      ({ status: { stores = [] } = {} }) =>
        stores.length === count &&
        stores.every(({ name, state, regions = 0 }) => name !== gone && state === "Up" && regions > 0),
      180_000,
    );
    const { status } = await demo.untilReady(180_000);
    const nodes = new Map((await demo.pods("store")).map(({ metadata, spec }) => [metadata.name, spec.nodeName]));
    const nodeOfStore = new Map(status?.stores?.map(({ id, name }) => [id, nodes.get(name)]));
    const atRest = async () => {
      const regions = (await client.admin.regions()).routes.map(({ region }) => region?.peers ?? []);
      return (
        regions.every((peers) => peers.length === 3 && peers.every(({ role }) => role === PeerRole.VOTER)) && regions
      );
    };
    for (const peers of await until("no replica is moving", atRest, 60_000)) {
      const used = peers.flatMap(({ storeId }) => nodeOfStore.get(storeId) ?? []);
      assert.equal(new Set(used).size, 3, `a region's replicas are on ${used.join(", ")}`);
    }
    await demo.untilCondition("ReplicasSpread", "True", 30_000);
    if (load.failed() > 0) assert.fail(JSON.stringify((await load.stop()).errors));
  }

  before(async function () {
    needsNodes(this);
    clusterImage = previousImage(this);
    await enforcePlatformAdmission(lane);
    await setQuota(5);
  });

  it("creates a cluster with the sidecar, the assigned UID and the CA", async () => {
    const stringData = JSON.parse(await mustRun("go", ["run", GO_CA], { timeoutMs: 180_000 })) as { "tls.crt": string };
    await lane.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "issuer" }, stringData });
    await apply();
    await demo.untilReady(120_000);
    for (const { spec } of await demo.pods()) assert.equal(spec.containers[0]?.name, SIDECAR);
    assert.equal(Number(await evaluate("demo-store-0", "process.getuid()")), FIRST_UID);
    const leaf = (await lane.get<Secret>("Secret", "demo-client"))?.data?.["tls.crt"] ?? "";
    assert.ok(new X509Certificate(Buffer.from(leaf, "base64")).checkIssued(new X509Certificate(stringData["tls.crt"])));

    client = await demo.connect();
    await client.putAll(Array.from({ length: 1_000 }, (_, at) => ({ key: `data/${at}`, value: `${at}` })));
    data = await checksum(client, DATA);
    load = await startLoad(client, { writers: 2, pauseMs: 50 });
    await demo.until("several regions", ({ status }) => (status?.regions?.total ?? 0) >= 5, 90_000);
    await settles(3);
  });

  it("autoscales to four stores on three nodes, and back", async () => {
    await apply(autoscale(1));
    await settles(4);
    await apply();
    await settles(3);
  });

  it("takes back a size that the quota rejects", async () => {
    await apply({ storage: { size: "2Ti" } });
    await untilBlocked(/quota/);
    await assert.rejects(apply({ storage: { size: "512Mi" } }), /cannot shrink/);
    await apply();
    await settles(3);
  });

  it("replaces a drained store on the node that it shared with PD", async () => {
    const [pd] = await demo.pods("pd");
    const victim = (await demo.pods("store")).find(({ spec }) => spec.nodeName === pd?.spec.nodeName)?.metadata.name;
    assert.ok(victim);
    const created = await demo.podsCreatedDuring(async () => {
      await lane.patch("RheaStore", victim, { spec: { drain: true } });
      await settles(3, victim);
    });
    assert.equal(created.length, 1, created.join());
  });

  it("replaces a store that crashes beside its running sidecar", async () => {
    const victim = await firstStore();
    await evaluate(victim, "fs.writeFileSync('/var/lib/rhea/data/data/leveldb/CURRENT', 'damaged', { flag: 'r+' })");
    await lane.remove("Pod", victim);
    await settles(3, victim);
  });

  it("restarts nothing for a pod template that the API server rejects", async () => {
    const before = await uids();
    await apply({ podTemplate: { spec: { priorityClasName: "databases" } } });
    await untilBlocked(/unknown field/);
    await apply({ podTemplate: { spec: { securityContext: { runAsUser: 1_000 } } } });
    await untilBlocked(/runAsUser must be in the namespace's range/);
    assert.deepEqual(await uids(), before);
  });

  it("recreates a deleted pod while the template is rejected", async () => {
    const name = await firstStore();
    await lane.remove("Pod", name, { waitMs: 60_000 });
    await lane.runs(name);
    await apply();
    await settles(3);
  });

  it("names an OOM kill, and recovers when the limit is removed", async () => {
    // The CRD refuses so low a limit in stores.resources.
    const resources = { requests: { memory: "24Mi" }, limits: { memory: "24Mi" } };
    await apply({ podTemplate: { spec: { containers: [{ name: "store", resources }] } } });
    await untilBlocked(/OOMKilled.*24Mi|24Mi.*OOMKilled/);
    await apply();
    await settles(3);
  });

  it("upgrades and applies a template with one restart of each pod, under a full pod quota", async () => {
    await setQuota(4);
    clusterImage = image();
    const podTemplate = { spec: { containers: [{ name: "store", env: [{ name: "TEAM", value: "platform" }] }] } };
    const created = await demo.podsCreatedDuring(async () => {
      await apply({ podTemplate });
      await settles(3);
    });
    assert.deepEqual(
      created.sort(),
      (await demo.pods()).map(({ metadata }) => metadata.name),
    );
    for (const { spec } of await demo.pods()) assert.equal(spec.containers[1]?.image, image());
    assert.equal(await evaluate(await firstStore(), "process.env.TEAM"), "platform\n");
  });

  it("listens on both IP families", async () => {
    const script = `for (const host of ["127.0.0.1", "::1"]) for (const port of [7410, 7411, 2379])
      net.connect(port, host, function () { console.log("connected"); this.destroy(); }); ""`;
    assert.equal((await evaluate(await firstStore(), script)).match(/connected/g)?.length, 6);
  });

  it("has failed no call and lost no data", async () => {
    const { ok, failed, errors, maxPauseMs } = await load.stop();
    note("load", `${ok} operations, ${failed} failed, longest pause ${maxPauseMs} ms`);
    assert.equal(failed, 0, JSON.stringify(errors));
    assert.deepEqual(await checksum(client, DATA), data);
  });
});
