/** A change that passes the dry run but keeps pods from serving stops at one pod, and is undone without an edit. */
import assert from "node:assert/strict";
import {
  brokenImage,
  conditionOf,
  crashOperator,
  image,
  note,
  startLoad,
  until,
  useLane,
  type Pod,
} from "../harness/index.js";

const NO_NODE = { nodeSelectorTerms: [{ matchExpressions: [{ key: "pool", operator: "In", values: ["absent"] }] }] };
const CRASHING = { containers: [{ name: "store", env: [{ name: "RHEA_LEVELDB_CACHE_BYTES", value: "lots" }] }] };
const MISSING_SECRET = {
  volumes: [{ name: "extra", secret: { secretName: "absent" } }],
  containers: [{ name: "store", volumeMounts: [{ name: "extra", mountPath: "/extra" }] }],
};
const NO_DNS = { dnsPolicy: "None", dnsConfig: { nameservers: ["127.0.0.1"] } };
const ofStores = (pod: object) => ({ stores: { replicas: 3, podTemplate: { spec: pod } } });
const isReady = ({ metadata, status }: Pod) =>
  metadata.deletionTimestamp === undefined && status?.containerStatuses?.[0]?.ready === true;

describe("a bad change", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const apply = (change: object = {}) =>
    demo.apply({
      image: image(),
      pd: { replicas: 3 },
      stores: { replicas: 3 },
      regions: { maxKeys: 100 },
      failover: { deadAfterSeconds: 20 },
      rollout: { progressDeadlineSeconds: 30 },
      ...change,
    });
  const names = async () => (await demo.pods()).map(({ metadata }) => metadata.name).sort();
  const untilUndone = (cause: RegExp) =>
    demo.until(
      "all members serve again",
      (cluster) =>
        cause.test(conditionOf(cluster, "Stalled")?.message ?? "") &&
        conditionOf(cluster, "Stalled")?.reason === "RolloutFailed" &&
        /^3 of 3 stores serving;.* 3 of 3 PD .* 0 under-replicated/.test(conditionOf(cluster, "Ready")?.message ?? ""),
      120_000,
    );

  /** Returns the messages of Blocked and Stalled while `action` runs. */
  async function alarmsDuring(action: () => Promise<unknown>): Promise<string[]> {
    const messages = new Set<string>();
    let isOver = false;
    const done = action().finally(() => (isOver = true));
    const watched = demo.until(
      "the action has ended",
      (cluster) => {
        for (const condition of [conditionOf(cluster, "Blocked"), conditionOf(cluster, "Stalled")])
          if (condition?.status === "True") messages.add(condition.message ?? "");
        return isOver;
      },
      300_000,
    );
    await Promise.all([done, watched]);
    return [...messages];
  }

  it("starts from a cluster with 30 regions", async () => {
    await apply();
    await demo.untilReady(180_000);
    const client = await demo.connect();
    for (let at = 0; at < 3_000; at += 100)
      await client.putAll(Array.from({ length: 100 }, (_, i) => ({ key: `data/${10_000 + at + i}`, value: "v" })));
    await demo.until("30 regions", ({ status }) => (status?.regions?.total ?? 0) >= 30, 120_000);
    await demo.untilReady(60_000);
  });

  const CASES = [
    ["a crashing setting", () => ofStores(CRASHING), /podTemplate.*demo-store-0.*exited.*"?lots/],
    ["a missing image", () => ({ image: brokenImage() }), /image.*demo-pd-\d.*cannot be pulled/],
    ["a missing Secret", () => ofStores(MISSING_SECRET), /Secret absent/],
    [
      "an affinity that no node satisfies",
      () => ofStores({ affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: NO_NODE } } }),
      /podTemplate.*demo-store-\d.*cannot be scheduled/,
    ],
  ] as const;
  for (const [what, change, cause] of CASES) {
    it(`${what} is undone, although more pods and the operator are lost`, async () => {
      const members = await names();
      const load = await startLoad(await demo.connect(), { writers: 2, pauseMs: 50 });
      await apply(change());
      const isStuck = (pod: Pod) => pod.metadata.deletionTimestamp === undefined && !isReady(pod);
      await until("a pod has the change", async () => (await demo.pods()).some(isStuck), 60_000);
      for (const component of ["store", "pd"] as const) {
        const { name } = (await demo.pods(component)).findLast(isReady)?.metadata ?? assert.fail("none is ready");
        await lane.remove("Pod", name, { waitMs: 60_000 });
      }
      await lane.kubectl([
        "patch",
        "rheacluster/demo",
        "--subresource=status",
        "--type=merge",
        "-p",
        '{"status":null}',
      ]);
      await crashOperator();
      note(what, conditionOf(await untilUndone(cause), "Stalled")?.message ?? "");
      await until("only the members have pods", async () => (await names()).join() === members.join(), 60_000);
      const before = load.ok();
      await until("writes succeed", async () => load.ok() > before + 10, 30_000);
      await load.stop();
      const created = await demo.podsCreatedDuring(async () => {
        await apply();
        await demo.untilReady(60_000);
      });
      assert.deepEqual(created, []);
    });
  }

  it("a PD member that cannot resolve names is taken back as soon as the quorum needs it", async () => {
    const hasChange = ({ spec }: Pod) => JSON.stringify(spec).includes("nameservers");
    await apply();
    await demo.untilReady(180_000);
    await apply({ pd: { replicas: 3, podTemplate: { spec: NO_DNS } }, rollout: { progressDeadlineSeconds: 600 } });
    await until("a pod has the change", async () => (await demo.pods()).some(hasChange), 60_000);
    const { name } = (await demo.pods("pd")).findLast((pod) => !hasChange(pod))?.metadata ?? assert.fail("no member");
    await lane.remove("PersistentVolumeClaim", `data-${name}`);
    await lane.remove("Pod", name);
    note("no DNS", conditionOf(await untilUndone(/the quorum of PD needs it/), "Stalled")?.message ?? "");
    await apply();
    await demo.untilReady(60_000);
  });

  it("a revert after deadAfterSeconds replaces no store", async () => {
    await apply({ ...ofStores(CRASHING), rollout: { progressDeadlineSeconds: 0 } });
    const hasCrashed = ({ reason }: { readonly reason: string }) => /[34] times in a row/.test(reason);
    await demo.until("it crashes", ({ status }) => status?.blocked?.some(hasCrashed) === true, 150_000);
    const created = await demo.podsCreatedDuring(async () => {
      await apply();
      await demo.untilReady(60_000);
    });
    assert.deepEqual(created, ["demo-store-0"]);
  });

  it("a good rollout and a repair raise no alarm", async () => {
    const alarms = await alarmsDuring(async () => {
      await apply({ audit: { enabled: true } });
      await demo.untilReady(180_000);
      await lane.remove("PersistentVolumeClaim", "data-demo-store-1");
      await lane.remove("Pod", "demo-store-1");
      await until("it is replaced", async () => (await lane.get("RheaStore", "demo-store-1")) === undefined, 120_000);
      await demo.untilReady(60_000);
    });
    assert.deepEqual(alarms, []);
  });
});
