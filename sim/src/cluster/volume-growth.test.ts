import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { RESOURCES } from "@rhea/operator/kube";
import { quantityBytes } from "@rhea/operator";
import { createProcessTime } from "@rhea/testkit";
import { refusal } from "../kubernetes/api-server/requests.js";
import { CLUSTER, KUBECTL, keyOf } from "./names.js";
import { PD } from "./simulation.js";
import { createCluster, type Stores } from "./testing/quiet-cluster.js";

const MIB = 2 ** 20;

/** Three stores whose filesystems have the size of their claims. */
async function growingCluster(stores: Stores, seed = 1) {
  const cluster = createCluster(stores, seed);
  const { sim, claims } = cluster;
  await cluster.settle();
  const disks = () => claims().map(({ metadata }) => sim.volumes.of(keyOf(metadata?.name ?? ""))!.disk);
  for (const disk of disks()) disk.totalBytes = disk.freeBytes = 1_024 * MIB;
  return {
    ...cluster,
    disks,
    fill: (bytes: number) => disks().forEach((disk) => (disk.freeBytes -= bytes)),
    requests: () => claims().map(({ spec }) => spec?.resources?.requests?.["storage"]),
    sizes: () =>
      cluster
        .status()
        .stores?.map(({ volumeSize }) => volumeSize)
        .join(),
  };
}

describe("volumes with a maxSize @slow", function () {
  this.timeout(300_000);

  for (const seed of [1, 2, 3]) {
    it(`grow once for each step, before they fill, through lost pods and operator restarts (seed ${seed})${seed === 1 ? "" : " @long"}`, async () => {
      const cluster = await growingCluster({ storage: { size: "1Gi", maxSize: "8Gi" } }, seed);
      const { sim, deployment, disks, fill, requests, sizes, wait, settle } = cluster;
      const generation = () => sim.server.find(RESOURCES.rheaClusters, CLUSTER)?.metadata?.generation;
      const before = generation();
      const history = new Set<string>();
      sim.server.onChange(({ plural }) => {
        if (plural === "persistentvolumeclaims") for (const size of requests()) history.add(size ?? "");
      });
      // It stops above the threshold of 2Gi and below that of 4Gi, so a further step would be one too many.
      for (let usedMib = 0; usedMib < 2_400; usedMib += 120) {
        fill(120 * MIB);
        const isExpanding = requests().join() !== sizes() || sim.random.chance(0.1);
        await wait(sim.random.int(6_000));
        if (isExpanding || sim.random.chance(0.2)) for (const operator of deployment.running) operator.kill();
        const pod = sim.random.pick(sim.pods);
        if (sim.random.chance(0.3)) sim.server.delete(RESOURCES.pods, keyOf(pod.metadata?.name ?? ""), KUBECTL);
        await wait(20_000);
        for (const { freeBytes } of disks()) assert.ok(freeBytes > 256 * MIB, `at ${usedMib} MiB: ${sizes()}`);
      }
      await settle();
      assert.deepEqual([sizes(), [...history], generation()], ["4Gi,4Gi,4Gi", ["2Gi", "1Gi", "4Gi"], before]);
    });
  }

  it("give a replacement the size that they have grown to, and warn at maxSize", async () => {
    const cluster = await growingCluster({ storage: { size: "1Gi", maxSize: "2200Mi" } });
    const { fill, disks, sizes, requests, until, settle, loseDisk, blocked } = cluster;
    fill(600 * MIB);
    await until(() => sizes() === "2200Mi,2200Mi,2200Mi");
    await loseDisk("demo-store-1");
    await settle();
    assert.deepEqual(requests(), ["2200Mi", "2200Mi", "2200Mi"]);
    disks()[0]!.freeBytes = 400 * MIB;
    await until(() => /demo-store-0.*its volume is nearly full.*raise stores.storage.maxSize/.test(blocked()));
  });

  it("give a replacement room for its share after maxSize has been removed", async () => {
    const cluster = await growingCluster({ storage: { size: "1Gi", maxSize: "2200Mi" } });
    const { fill, sizes, requests, until, settle, loseDisk, setStores } = cluster;
    fill(600 * MIB);
    await until(() => sizes() === "2200Mi,2200Mi,2200Mi");
    setStores({ storage: { size: "1Gi" } });
    await loseDisk("demo-store-1");
    await settle();
    assert.deepEqual(requests(), ["2200Mi", "2200Mi", "2200Mi"]);
  });

  for (const obstacle of ["a quota", "the storage driver"]) {
    it(`leave the load to the autoscaler only while ${obstacle} keeps them from growing`, async () => {
      // The target is 1 % of the usable space, which is 8 MiB now and 1 GiB at maxSize.
      const autoscale = { maxReplicas: 4, targetDiskPercent: 1, cooldownSeconds: 5, scaleInDelaySeconds: 20 };
      const cluster = await growingCluster({ storage: { size: "1Gi", maxSize: "100Gi" }, autoscale });
      const { sim, fill, status, until, wait, blocked, claims } = cluster;
      const time = createProcessTime(sim.queue, sim.random, { rate: 1, wallOffsetMs: 0 });
      const kv = createClient(
        { pd: PD },
        { ...time, net: sim.network.attach("app", "outside", time).net, rng: sim.random },
      );
      let written = 0;
      for (let at = 0; at < 20; at++) void kv.put(`k${at}`, Buffer.alloc(MIB / 2, at)).then(() => written++);
      await until(() => written === 20);
      await wait(60_000);
      assert.equal(status().autoscale?.wantedStores, 3);

      let isRefusing = obstacle === "a quota";
      sim.server.webhooks.push((kind, object) => {
        if (!isRefusing || kind !== "PersistentVolumeClaim" || !JSON.stringify(object["spec"]).includes("2Gi"))
          return object;
        throw refusal(kind, 403, "Forbidden", "exceeded quota");
      });
      if (!isRefusing) sim.volumes.resizer.error = "too many modifications";
      fill(600 * MIB);
      await until(() => status().replicas === 4);
      assert.match(blocked(), /is not expanded to 2Gi: .*(exceeded quota|too many modifications)/);
      assert.match(status().autoscale?.message ?? "", /^\d+ peers on 4 stores/);

      [isRefusing, sim.volumes.resizer.error] = [false, undefined];
      const capacities = () => claims().map((claim) => quantityBytes(claim.status?.capacity?.["storage"] ?? "0"));
      await until(() => capacities().filter((bytes) => bytes === 2_048 * MIB).length === 3 && blocked() === "[]");
    });
  }
});
