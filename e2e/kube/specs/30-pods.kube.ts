/** Pods, volumes and members that go away by themselves or by hand. */
import assert from "node:assert/strict";
import {
  checksum,
  conditionOf,
  needsNodes,
  killContainer,
  note,
  startLoad,
  timed,
  until,
  useLane,
  type KubeObject,
  type Pod,
} from "../harness/index.js";

describe("pods", () => {
  const lane = useLane({ operator: true });
  const demo = () => lane.rheaCluster("demo");
  const spec = {
    pd: { replicas: 3, storage: { size: "1Gi" } },
    stores: { replicas: 3, storage: { size: "1Gi" } },
    failover: { deadAfterSeconds: 20 },
  };
  const nodesWithStores = async () => new Set((await demo().pods("store")).map((pod) => pod.spec.nodeName)).size;
  const uidOf = async (kind: "Pod" | "PersistentVolumeClaim", name: string) =>
    (await lane.get<KubeObject>(kind, name))?.metadata.uid;

  it("three members of PD and three stores become Ready", async () => {
    await demo().apply(spec);
    const { seconds } = await timed(() => demo().untilReady(120_000));
    note("apply to Ready with 3 PD members", `${seconds} s`);
    const members = await (await demo().admin()).members();
    assert.deepEqual(
      members.map(({ isVoter, isHealthy }) => isVoter && isHealthy),
      [true, true, true],
    );
    const client = await demo().connect();
    for (let at = 0; at < 100; at++) await client.put(`data/${at}`, `${at}`);
  });

  it("a deleted pod comes back with its data and its id", async () => {
    const before = await demo().stores();
    const [uid, claim] = [
      await uidOf("Pod", "demo-store-1"),
      await uidOf("PersistentVolumeClaim", "data-demo-store-1"),
    ];
    const load = await startLoad(await demo().connect(), { writers: 2, pauseMs: 20 });
    const { seconds } = await timed(async () => {
      await lane.remove("Pod", "demo-store-1");
      await until(
        "another pod runs",
        async () => {
          const now = await uidOf("Pod", "demo-store-1");
          return now !== undefined && now !== uid;
        },
        60_000,
      );
      await demo().untilReady(60_000);
    });
    const seen = await load.stop();
    note("pod deleted to Ready", `${seconds} s, longest pause ${seen.maxPauseMs} ms`);
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
    assert.equal(await uidOf("PersistentVolumeClaim", "data-demo-store-1"), claim);
    assert.deepEqual(
      (await demo().stores()).map(({ status }) => status?.storeId),
      before.map(({ status }) => status?.storeId),
    );
  });

  it("a killed store process is back at once @long", async function () {
    needsNodes(this);
    const load = await startLoad(await demo().connect(), { writers: 2, pauseMs: 20, prefix: "kill/" });
    const pod = await lane.get<Pod>("Pod", "demo-store-2");
    await killContainer(pod, "SIGKILL");
    // The cluster's status may never show so short an outage.
    const isBack = async () => {
      const container = (await lane.get<Pod>("Pod", "demo-store-2"))?.status?.containerStatuses?.[0];
      return container?.ready === true && container.containerID !== pod?.status?.containerStatuses?.[0]?.containerID;
    };
    await until("another container is ready", isBack, 60_000);
    await demo().untilReady(60_000);
    const seen = await load.stop();
    note("kill -9 of a store: longest pause", `${seen.maxPauseMs} ms`);
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
  });

  it("a store that loses its pod and its volume is replaced under a new name and id", async () => {
    const before = await checksum(await demo().connect(), { start: "data/", end: "data0" });
    const ids = (await demo().stores()).map(({ status }) => status?.storeId);
    const { seconds } = await timed(async () => {
      await lane.remove("PersistentVolumeClaim", "data-demo-store-0");
      await lane.remove("Pod", "demo-store-0", { gracePeriodSeconds: 0 });
      await demo().until(
        "another store has taken its place",
        (c) => {
          const stores = c.status?.stores ?? [];
          return stores.length === 3 && stores.every(({ name, state }) => name !== "demo-store-0" && state === "Up");
        },
        120_000,
      );
      await demo().untilReady(60_000);
    });
    note("pod and volume deleted to full health", `${seconds} s`);
    const [fresh] = (await demo().stores()).map(({ status }) => status?.storeId).filter((id) => !ids.includes(id));
    assert.ok(fresh !== undefined && fresh > Math.max(...ids.map((id) => id ?? 0)));
    assert.deepEqual(await checksum(await demo().connect(), { start: "data/", end: "data0" }), before);
  });

  async function untilReplaced(lost: string): Promise<void> {
    await until(
      `three healthy members without ${lost}`,
      async () => {
        const members = await (await demo().admin()).members({ timeoutMs: 3_000 });
        return (
          members.length === 3 && members.every(({ name, isVoter, isHealthy }) => name !== lost && isVoter && isHealthy)
        );
      },
      120_000,
    );
    await demo().untilReady(60_000);
  }

  // Before any pod of PD is deleted: a later pod is told from its start that it has served.
  it("the first member of PD does not begin a second PD when its volume is wiped under its pod @long", async () => {
    await demo().apply({ ...spec, mode: "Paused" });
    await demo().until("it is paused", (c) => /Paused/.test(conditionOf(c, "Blocked")?.message ?? ""), 30_000);
    await lane.exec("demo-pd-0", ["node", "-e", "fs.renameSync('/var/lib/rhea/data', '/var/lib/rhea/gone')"]);
    await lane.says("demo-pd-0", /has no identity, though initialState is/, 90_000);
    await demo().apply(spec);
    await untilReplaced("demo-pd-0");
  });

  it("PD without its leader goes on @long", async () => {
    const admin = await demo().admin();
    const leader = (await admin.members()).find(({ isLeader }) => isLeader)?.name ?? assert.fail("nobody leads");
    const load = await startLoad(await demo().connect(), { writers: 2, pauseMs: 20, prefix: "pd/" });
    const { seconds } = await timed(async () => {
      await lane.remove("Pod", leader, { gracePeriodSeconds: 0 });
      await until(
        "another member leads",
        async () => {
          const now = (await admin.members({ timeoutMs: 2_000 })).find(({ isLeader }) => isLeader)?.name;
          return now !== undefined && now !== leader;
        },
        30_000,
      );
    });
    note("PD leader killed to the next one", `${seconds} s`);
    await demo().untilReady(60_000);
    const seen = await load.stop();
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
  });

  it("a member of PD that loses its volume is replaced", async () => {
    const { seconds } = await timed(async () => {
      await lane.remove("PersistentVolumeClaim", "data-demo-pd-1");
      await lane.remove("Pod", "demo-pd-1", { gracePeriodSeconds: 0 });
      await untilReplaced("demo-pd-1");
    });
    note("PD member lost to three healthy ones", `${seconds} s`);
  });

  it("kubectl rhea drain empties a store and replaces it @long", async () => {
    const nodes = await nodesWithStores();
    const [victim] = (await demo().stores()).map(({ metadata }) => metadata.name);
    await lane.patch("RheaStore", victim ?? "", { spec: { drain: true } });
    await demo().until(
      "it is gone and three others are up",
      (c) => {
        const stores = c.status?.stores ?? [];
        return stores.length === 3 && stores.every(({ name, state }) => name !== victim && state === "Up");
      },
      120_000,
    );
    await demo().untilReady(60_000);
    assert.equal(await nodesWithStores(), nodes);
  });

  it("a mistyped storage class can be corrected, and the new class replaces every store @long", async function () {
    needsNodes(this); // for the class "shared"
    const client = await demo().connect();
    const before = await checksum(client);
    const setClass = (className: string) =>
      demo().apply({ ...spec, stores: { ...spec.stores, storage: { ...spec.stores.storage, className } } });
    const classes = () =>
      lane.kubectl([
        "get",
        "pvc",
        "-l",
        "app.kubernetes.io/component=store",
        "-o",
        "jsonpath={.items[*].spec.storageClassName}",
      ]);
    await setClass("shraed");
    await until("a claim asks for it", async () => (await classes()).includes("shraed"), 30_000, { everyMs: 1_000 });
    await setClass("shared");
    await until("all claims have it", async () => (await classes()) === "shared shared shared", 200_000, {
      everyMs: 1_000,
    });
    await demo().untilReady(60_000);
    assert.equal(await nodesWithStores(), 3);
    assert.deepEqual(await checksum(client), before);
  });

  it("three members of PD become one @long", async () => {
    await lane.patch("RheaCluster", "demo", { spec: { pd: { replicas: 1 } } });
    await until(
      "one member is left",
      async () => {
        const members = await (await demo().admin()).members({ timeoutMs: 3_000 });
        return (
          members.length === 1 && members.every(({ isLeader }) => isLeader) && (await demo().pods("pd")).length === 1
        );
      },
      120_000,
    );
    await demo().untilReady(60_000);
  });
});
