/** Whole reconciles of a cluster with backups that is suspended or loses its volumes. */
import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import { RESOURCES, keyOf, rheaContainerName, type KubeObject, type Resource } from "../../../kube/index.js";
import { Expectations } from "../../../runtime/index.js";
import { CLUSTERS, type PlatformDeps } from "../deps.js";
import { reconcileCluster } from "../reconcile.js";
import { containerWith, jobPodStatus, makeFixture } from "../testing/platform-fixture.js";

const CLAIMS = RESOURCES.persistentVolumeClaims;
const SPEC = {
  tls: { enabled: false },
  pd: { replicas: 1 },
  stores: { replicas: 1 },
  regions: { replicas: 1 },
  backup: { destination: { s3: { url: "s3://b/demo" } } },
} as const;

function setUp() {
  const api = makeFixture(SPEC);
  const world = { nowMs: 0, completedRounds: 5, uncachedClaims: [] as KubeObject[] };
  const clock = { monotonicMs: () => world.nowMs, wallMs: () => world.nowMs };
  const claims = () => [...api.caches.persistentvolumeclaims.store.values()];
  const pods = () => [...api.caches.pods.store.values()];
  const applyStatus = async (resource: Resource<KubeObject>, { metadata, ...status }: KubeObject) => {
    const live = api.get(resource, metadata?.name ?? "");
    if (live !== undefined) api.put(resource, { ...live, ...status });
    return {};
  };
  const deps = {
    caches: api.caches,
    clock,
    isLeader: () => true,
    reconcilerStates: new Map(),
    logger: silentLogger,
    kube: { ...api.kube, applyStatus, list: async () => ({ items: [...claims(), ...world.uncachedClaims] }) },
    events: { record: () => undefined },
    expectations: new Expectations({ clock, logger: silentLogger }),
    settings: { defaultImage: "rhea:1" },
    connectPd: () => {
      throw new RheaError("UNAVAILABLE", "PD does not answer");
    },
    readAgentStatus: async () => ({ completedRounds: world.completedRounds }),
  } as unknown as PlatformDeps;
  const reconcile = async (times = 4) => {
    for (let i = 0; i < times; i++) await reconcileCluster(deps, "ns/demo");
  };
  return {
    api,
    world,
    reconcile,
    edit: (spec: object) => api.edit(CLUSTERS, "demo", { spec }),
    restartOperator: () => deps.reconcilerStates.clear(),
    clusterId: () => api.objects().identity.clusterId,
    podNames: () =>
      pods()
        .map(({ metadata }) => metadata?.name)
        .sort(),
    condition: (wanted: string) => api.objects().object.status?.conditions?.find(({ type }) => type === wanted),
    serve: async () => {
      await reconcile(2);
      for (const pod of pods()) {
        const containerStatuses = [
          containerWith({ name: rheaContainerName(pod), ready: true, state: { running: {} } }),
        ];
        api.put(RESOURCES.pods, {
          ...pod,
          status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }], containerStatuses },
        });
      }
      await reconcile(2);
      if (api.get(RESOURCES.pods, "demo-backup")) api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
    },
    lose: async (members = /-(pd|store)-/) => {
      const isLost = ({ metadata }: KubeObject) => members.test(metadata?.name ?? "");
      for (const claim of claims().filter(isLost)) await api.kube.delete(CLAIMS, keyOf(claim));
      for (const pod of pods().filter(isLost)) await api.kube.delete(RESOURCES.pods, keyOf(pod));
      // Only a PD that answers would have put its member's id into the status.
      const list = api.objects().object.status?.pd?.list?.map((member) => ({ ...member, id: 1 }));
      api.edit(CLUSTERS, "demo", { status: { pd: { list } } });
    },
  };
}

describe("suspending a cluster with backups", () => {
  it("stops the agent after a whole round, and the stores after the agent, each time", async () => {
    const { serve, edit, reconcile, world, podNames, condition } = setUp();
    for (let time = 0; time < 2; time++) {
      edit({ suspend: false });
      await serve();
      edit({ suspend: true });
      for (let round = 0; round < 2; round++, world.completedRounds++) {
        await reconcile(2);
        assert.deepEqual(podNames(), ["demo-backup", "demo-pd-0", "demo-store-0"]);
      }
      await reconcile(1);
      assert.deepEqual(podNames(), ["demo-pd-0", "demo-store-0"]);
      await reconcile();
      assert.deepEqual([podNames(), condition("BackupHealthy")?.reason], [[], "Suspended"]);
    }
  });

  it("goes ahead after a minute without a round, and keeps saying so", async () => {
    const { serve, edit, reconcile, world, podNames, condition, restartOperator } = setUp();
    await serve();
    edit({ suspend: true });
    await reconcile(1);
    world.nowMs += 60_000;
    await reconcile();
    restartOperator();
    await reconcile(1);
    assert.deepEqual([podNames(), condition("BackupHealthy")?.reason], [[], "LastPointMissing"]);
  });
});

describe("a cluster that outlives its volumes", () => {
  it("starts closed under a new id, loss after loss, although the operator restarts at every step", async () => {
    const { api, serve, edit, lose, reconcile, clusterId, podNames, restartOperator } = setUp();
    const ids = new Set([clusterId()]);
    for (let loss = 1; loss <= 3; loss++) {
      await serve();
      edit({ restoreFrom: { ifExists: true } });
      await lose();
      for (let step = 0; step < 5; step++) {
        restartOperator();
        await reconcile(1);
        ids.add(clusterId());
      }
      assert.deepEqual(
        [ids.size, podNames(), api.objects().records.size],
        [loss + 1, [`demo-pd-${loss}`, `demo-store-${loss}`], 1],
      );
      assert.ok(
        api
          .get(RESOURCES.pods, `demo-pd-${loss}`)
          ?.spec?.containers[0]?.env?.some(({ name }) => name === "RHEA_AWAIT_RESTORE"),
      );
    }
  });

  it("starts again as a standby without restoreFrom", async () => {
    const { serve, edit, lose, reconcile, clusterId } = setUp();
    await serve();
    const before = clusterId();
    edit({ standby: { enabled: true } });
    await lose();
    await reconcile();
    assert.notEqual(clusterId(), before);
  });

  for (const [why, spec, lost, uncached] of [
    ["without restoreFrom", { restoreFrom: null }],
    ["while it is suspended", { suspend: true }],
    ["in mode Plan", { mode: "Plan" }],
    ["while a store has its claim", {}, /-pd-/],
    ["while PD has its claim", {}, /-store-/],
    ["while the cache lacks a claim", {}, undefined, "data-demo-store-7"],
  ] as const)
    it(`keeps its id and its stores ${why}`, async () => {
      const { api, serve, edit, lose, reconcile, clusterId, world } = setUp();
      await serve();
      const before = clusterId();
      edit({ restoreFrom: {}, ...spec });
      await lose(lost);
      if (uncached !== undefined) world.uncachedClaims.push({ metadata: { name: uncached } });
      await reconcile();
      assert.deepEqual([clusterId(), api.objects().records.size], [before, 1]);
    });

  it("names restoreFrom, and no recovery", async () => {
    const { serve, lose, reconcile, condition } = setUp();
    await serve();
    await lose();
    await reconcile();
    assert.match(condition("Blocked")?.message ?? "", /all stores are lost.*spec.restoreFrom/);
    assert.doesNotMatch(condition("Blocked")?.message ?? "", /keep serving|rhea recover/);
  });
});
