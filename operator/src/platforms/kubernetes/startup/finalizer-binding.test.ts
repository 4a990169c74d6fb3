import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { RESOURCES, type KubeClient } from "../../../kube/index.js";
import { SHARED_PD_FINALIZER } from "../observe/guests-of.js";
import { makeFixture } from "../testing/platform-fixture.js";
import { releaseFinalizerBindings, syncFinalizerBinding } from "./finalizer-binding.js";

const CHART = { namespace: "ns", name: "operator" };
const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: CHART.name };
const subjects = [{ kind: "ServiceAccount", namespace: "system", name: "operator" }];

function makeNamespace() {
  const api = makeFixture();
  api.put(RESOURCES.roleBindings, { metadata: CHART, roleRef, subjects });
  const sync = async (isLeader = true) => {
    await syncFinalizerBinding({ kube: api.kube, isLeader: () => isLeader }, CHART, new AbortController().signal);
    return api.writes.splice(0).map((write) => write.split(" ")[0]);
  };
  return { api, sync, binding: () => api.get(RESOURCES.roleBindings, "operator-finalizers") };
}

describe("the RoleBinding for finalizers", () => {
  it("is created by the leader once there is a RheaData, for the chart's subjects", async () => {
    const { api, sync, binding } = makeNamespace();
    assert.deepEqual(await sync(), []);
    api.put(RESOURCES.rheaData, {
      metadata: { namespace: "ns", name: "config" },
      spec: { clusterName: "demo", prefix: "a/" },
    });
    assert.deepEqual([await sync(false), await sync(), await sync()], [[], ["apply"], []]);
    assert.deepEqual([binding()?.subjects, binding()?.metadata?.finalizers], [subjects, ["rheakv.io/permissions"]]);
  });

  it("outlasts its own deletion until the last finalizer is removed", async () => {
    const { api, sync, binding } = makeNamespace();
    api.edit(RESOURCES.rheaClusters, "demo", { metadata: { finalizers: [SHARED_PD_FINALIZER] } });
    assert.deepEqual(await sync(), ["apply"]);
    api.edit(RESOURCES.roleBindings, "operator-finalizers", {
      metadata: { deletionTimestamp: "2026-05-01T12:00:00Z" },
    });
    assert.deepEqual(await sync(), []);
    api.edit(RESOURCES.rheaClusters, "demo", { metadata: { finalizers: [] } });
    assert.deepEqual([await sync(), binding()?.metadata?.finalizers], [["delete", "patch"], []]);
  });

  it("loses its own finalizer to the leader that watches all namespaces, which retries and warns once", async () => {
    const { api, binding } = makeNamespace();
    const finalizers = ["rheakv.io/permissions", "example.com/audit"];
    api.put(RESOURCES.roleBindings, { metadata: { ...CHART, name: "operator-finalizers", finalizers }, roleRef });
    const time = new VirtualTime();
    const logged: string[] = [];
    const selectors: unknown[] = [];
    const list: KubeClient["list"] = (resource, { fieldSelector } = {}) => {
      const isGranted = selectors.push(fieldSelector) > 2;
      if (!isGranted) return Promise.reject(new RheaError("KUBE_FORBIDDEN", "not yet granted"));
      return api.kube.list(resource, { namespace: CHART.namespace });
    };
    let isLeader = false;
    const logger = { ...silentLogger, log: (level: string) => void logged.push(level) };
    const options = { kube: { ...api.kube, list }, isLeader: () => isLeader, logger, scheduler: time.scheduler };
    const released = releaseFinalizerBindings(options, CHART.name, new AbortController().signal);
    await time.advance(60_000);
    assert.deepEqual(selectors, []);
    isLeader = true;
    await time.advance(60_000);
    await released;
    assert.deepEqual(selectors, Array(3).fill("metadata.name=operator-finalizers"));
    assert.deepEqual([binding()?.metadata?.finalizers, logged], [["example.com/audit"], ["warn"]]);
  });
});
