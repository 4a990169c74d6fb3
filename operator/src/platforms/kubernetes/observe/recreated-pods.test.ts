import assert from "node:assert/strict";
import { RESOURCES, type Pod } from "../../../kube/index.js";
import { EXIT_DISK_LOST, plan, type PdView } from "../../../plan/index.js";
import { view } from "../../../plan/testing/plan-fixture.js";
import { buildPdPod, buildStorePod, type ClusterIdentity } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { observe } from "./observe.js";
import { ReconcilerState } from "../reconciler-state.js";
import { containerWith, makeFixture, metadataOf } from "../testing/platform-fixture.js";
import { readClocks } from "../times.js";

const BOTH = ["demo-pd-0", "demo-store-0"];
const RUNNING = { running: {} };
const INITIALISING = { waiting: { reason: "PodInitializing" } };
const NO_IMAGE = { waiting: { reason: "ImagePullBackOff" } };
const WITH_SECRET = { imagePullSecrets: [{ name: "registry" }] };

/** A PD member and a store that have served, whose containers are in `state`. */
function setUp(state: object, builtFor: Partial<ClusterIdentity> = {}) {
  const api = makeFixture({ pd: { replicas: 1 } });
  for (const name of BOTH)
    api.put(RESOURCES.persistentVolumeClaims, {
      metadata: metadataOf(`data-${name}`, { annotations: { "rheakv.io/initialised": "true" } }),
    });
  const { identity, desired, podSettings } = api.objects();
  const common = { cluster: { ...identity, ...builtFor }, desired, image: "rhea:1" };
  const put = (name: string, pod: Pod) =>
    api.put(RESOURCES.pods, {
      ...pod,
      metadata: { ...pod.metadata, namespace: "ns" },
      status: { containerStatuses: [containerWith({ name, state })] },
    });
  const served = { isFirst: false, isInitialised: true, hasServed: true, others: [] };
  put("pd", buildPdPod({ ...common, ...served, name: "demo-pd-0", podSettings: podSettings.pd }));
  put("store", buildStorePod({ ...common, name: "demo-store-0", podSettings: podSettings.store }));
  return {
    editPods(patch: object): void {
      for (const name of BOTH) api.edit(RESOURCES.pods, name, patch);
    },
    /** Changes the spec, and returns the pods that the plan then recreates. */
    recreated(spec: object = {}, pdView?: PdView): string[] {
      api.edit(CLUSTERS, "demo", { spec });
      const times = readClocks({ monotonicMs: () => 0, wallMs: () => 0 });
      const observed = observe(api, api.objects(), new ReconcilerState(identity.uid), pdView, times);
      const { actions } = plan(observed, api.objects().desired, 0);
      return actions.flatMap((action) => (action.kind === "restartProcess" ? [action.name] : []));
    },
  };
}

function initContainer(name: string, state: object, more: object = {}): object {
  return {
    spec: { initContainers: [{ name, ...more }] },
    status: { initContainerStatuses: [containerWith({ name, state })] },
  };
}

describe("a restored pod", () => {
  it("is recreated without PD's help if its cluster ID or namespace is another", () => {
    for (const state of [RUNNING, { terminated: { exitCode: EXIT_DISK_LOST } }])
      for (const original of [{ clusterId: 7 }, { namespace: "original" }])
        assert.deepEqual(setUp(state, original).recreated(), BOTH);
    assert.deepEqual(setUp(RUNNING).recreated(), []);
  });

  it("stays until its init containers have finished, even if the spec has changed", () => {
    const pods = setUp(INITIALISING, { clusterId: 7 });
    pods.editPods({ spec: { initContainers: [{ name: "hook" }] } });
    assert.deepEqual(pods.recreated(), []);
    pods.editPods(initContainer("hook", RUNNING));
    assert.deepEqual(pods.recreated({ image: "rhea:2" }), []);
    pods.editPods(initContainer("hook", { terminated: { exitCode: 0 } }));
    assert.deepEqual(pods.recreated({ image: null }), BOTH);
  });

  it("is recreated while a rebuilt PD waits for its regions", () => {
    assert.ok(
      setUp(RUNNING, { clusterId: 7 })
        .recreated({}, view({ isPartial: true }))
        .includes("demo-store-0"),
    );
  });

  it("does not wait for a native sidecar", () => {
    const pods = setUp(RUNNING, { clusterId: 7 });
    pods.editPods(initContainer("istio-proxy", RUNNING, { restartPolicy: "Always" }));
    assert.deepEqual(pods.recreated(), BOTH);
  });

  it("stays while Velero fills its volume in the original namespace", () => {
    const pods = setUp(INITIALISING);
    pods.editPods(initContainer("restore-wait", RUNNING));
    assert.deepEqual(pods.recreated({ image: "rhea:2" }), []);
  });
});

describe("changed pull settings", () => {
  it("recreate only pods that wait for an image", () => {
    for (const change of [WITH_SECRET, { imagePullPolicy: "Always" }]) {
      assert.deepEqual(setUp(NO_IMAGE).recreated(change), BOTH);
      const pods = setUp(INITIALISING);
      assert.deepEqual(pods.recreated(change), []);
      pods.editPods(initContainer("setup", NO_IMAGE));
      assert.deepEqual(pods.recreated(), BOTH);
    }
  });

  it("are not mistaken for what admission has added", () => {
    const pods = setUp(NO_IMAGE);
    pods.editPods({ spec: WITH_SECRET });
    assert.deepEqual(pods.recreated(), []);
  });

  it("reach the pods of an earlier operator", () => {
    const pods = setUp(NO_IMAGE);
    pods.editPods({ metadata: { annotations: { "rheakv.io/image-pull": null } } });
    assert.deepEqual(pods.recreated(), []);
    assert.deepEqual(pods.recreated(WITH_SECRET), BOTH);
  });
});
