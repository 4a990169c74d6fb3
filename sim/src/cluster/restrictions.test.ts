import assert from "node:assert/strict";
import { RESOURCES } from "@rhea/operator/kube";
import { LOCAL_CLASS } from "../kubernetes/nodes/volumes.js";
import { IMAGES, keyOf, KUBECTL } from "./names.js";
import { addPool, liftRestrictions, retireNode, selectPool } from "./restrictions.js";
import { createCluster } from "./testing/quiet-cluster.js";

async function onLocalVolumes(pdReplicas: 1 | 3) {
  const storage = { className: LOCAL_CLASS };
  const cluster = createCluster({ storage });
  const { sim, status, until } = cluster;
  sim.spec = { ...sim.spec, pd: { replicas: pdReplicas, storage } };
  await cluster.settle();
  const condition = (name: string) => status().conditions?.find(({ type }) => type === name);
  return {
    ...cluster,
    untilStalled: (cause: RegExp) => until(() => cause.test(condition("Stalled")?.message ?? "")),
    untilEmpty: (node: string) => until(() => sim.pods.every(({ spec }) => spec?.nodeName?.startsWith(node) !== true)),
    names: () => sim.pods.map(({ metadata }) => metadata?.name ?? "").sort(),
    uids: () => sim.pods.map(({ metadata }) => metadata?.uid),
  };
}

describe("a full quota @slow", function () {
  this.timeout(120_000);

  it("stalls a new store, which takes no member's slot and can be withdrawn", async () => {
    const { sim, setStores, untilStalled, until, wait, images, names, settle } = await onLocalVolumes(1);
    const before = names();
    sim.quota.limit("pods", 0);
    setStores({ replicas: 4 });
    await untilStalled(/demo-store-3.*exceeded quota/);
    sim.server.delete(RESOURCES.pods, keyOf("demo-store-0"), KUBECTL);
    await wait(10_000);
    sim.spec = { ...sim.spec, image: IMAGES.next };
    await until(() => images().join() === IMAGES.next && names().length === 4);
    assert.deepEqual(names(), before);
    setStores({ replicas: 3 });
    await settle();
    assert.equal(sim.groundTruth.allStores.length, 3);
  });

  it("keeps a pod whose successor would not fit", async () => {
    const { sim, setStores, untilStalled, uids } = await onLocalVolumes(1);
    const before = uids();
    sim.quota.limit("requests.cpu", 0);
    setStores({ resources: { requests: { cpu: "8" } } });
    await untilStalled(/no pod is restarted.*exceeded quota/);
    assert.deepEqual(uids(), before);
  });

  it("lets a larger replacement in a new pool keep the spare quota that it took", async () => {
    const { sim, setStores, until, untilStalled, names } = await onLocalVolumes(1);
    sim.quota.limit("requests.cpu", 2);
    addPool(sim, "new");
    const store = sim.server.find(RESOURCES.pods, keyOf("demo-store-0"));
    const cpu = store?.spec?.containers[0]?.resources?.requests?.["cpu"] ?? "";
    const doubled = cpu.replace(/^\d+/, (amount) => String(2 * Number(amount)));
    setStores({ nodeSelector: { pool: "new" }, resources: { requests: { cpu: doubled } } });
    await until(() => sim.server.find(RESOURCES.persistentVolumeClaims, keyOf("data-demo-store-4")) !== undefined);
    assert.ok(names().includes("demo-store-3"));
    await untilStalled(/demo-store-4.*exceeded quota/);
  });
});

for (const pdReplicas of [1, 3] as const) {
  describe(`node-local volumes and ${pdReplicas} PD members ${pdReplicas === 1 ? "@slow" : "@long"}`, function () {
    this.timeout(120_000);

    it("move to new nodes by drains alone, but no store moves for a short drain", async () => {
      const { sim, untilEmpty, wait, settle } = await onLocalVolumes(pdReplicas);
      const old = sim.machines.names();
      addPool(sim, "new");
      retireNode(sim, "node-0");
      await wait(15_000);
      liftRestrictions(sim);
      await wait(15_000);
      assert.equal(sim.groundTruth.allStores.length, 3);
      for (const node of old) sim.machines.setCordoned(node, true);
      for (const node of old) {
        retireNode(sim, node);
        await untilEmpty(node);
      }
      await settle();
      assert.equal(sim.groundTruth.allStores.length, 6);
    });

    it("follow a nodeSelector with one spare pod, and keep their pods until they have left", async () => {
      const { sim, untilEmpty, untilStalled, settle } = await onLocalVolumes(pdReplicas);
      sim.server.onChange(({ plural, type, object: { metadata } }) => {
        if (plural === "pods" && type === "DELETED" && sim.groundTruth.refresh().names.includes(metadata.name))
          sim.violation(`${metadata.name} lost its pod while it was a member`);
      });
      sim.quota.limit("pods", 1);
      selectPool(sim, "mistyped");
      await untilStalled(/cannot be scheduled/);
      addPool(sim, "new");
      selectPool(sim, "new");
      await untilEmpty("node");
      await settle();
      assert.equal(sim.groundTruth.allStores.length, 6);
    });
  });
}
