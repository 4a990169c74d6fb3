import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import { RESOURCES, type KubeObject } from "../../../kube/index.js";
import { COMPLETE } from "../../../plan/index.js";
import { CANARY_LABEL, buildSecret, labelsOf, secretTexts } from "../../../specs/index.js";
import { CLUSTERS, type PlatformDeps } from "../deps.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { ReconcilerState } from "../reconciler-state.js";
import { syncSecretCopies } from "../certificates/secret-copies.js";
import { containerWith, makeFixture, metadataOf } from "../testing/platform-fixture.js";
import { observeGateways, readGateways } from "./observe-gateways.js";
import { syncGateway } from "./sync-gateway.js";
import { pruneTokenReviewers } from "./token-reviewers.js";

const NAME = "demo-gateway";
const user = (name: string, account = name) => ({
  name,
  grants: [],
  serviceAccounts: [{ namespace: "team", name: account }],
});

/** Makes the Deployment one of release 0.6.0, whose operator has seen the spec or not. */
function downgrade(api: ReturnType<typeof makeFixture>, hasSeenSpec: boolean): void {
  const unrecorded = { annotations: { "rheakv.io/intent": null, "rheakv.io/template": null } };
  const template = { metadata: unrecorded, spec: { dnsPolicy: "ClusterFirst" } };
  api.edit(RESOURCES.deployments, NAME, { metadata: { ...unrecorded, generation: 7 }, spec: { template } });
  api.edit(CLUSTERS, "demo", { metadata: { generation: 2 }, status: { observedGeneration: hasSeenSpec ? 2 : 1 } });
}

function addReadyPod(api: ReturnType<typeof makeFixture>, name: string, zone = "a", labels = {}): void {
  api.put(RESOURCES.nodes, { metadata: { name: zone, labels: { "topology.kubernetes.io/zone": zone } } });
  const container = containerWith({ name: "gateway", ready: true, state: { running: {} } });
  api.put(RESOURCES.pods, {
    metadata: metadataOf(name, { labels: { ...labelsOf(api.objects().identity, "gateway"), ...labels } }),
    spec: { nodeName: zone, containers: [{ name: "gateway", image: "rhea:1" }] },
    status: {
      phase: "Running",
      podIP: "192.0.2.1",
      conditions: [{ type: "Ready", status: "True" }],
      containerStatuses: [container],
    },
  });
}

function setUp() {
  const api = makeFixture({ gateway: {}, users: [user("billing"), user("ca")] });
  const { identity } = api.objects();
  for (const name of ["user-billing", "user-ca", "client", "gateway-tls"])
    api.put(
      RESOURCES.secrets,
      buildSecret(identity, `demo-${name}`, { "ca.crt": "CA", "tls.crt": name, "tls.key": name }),
    );
  api.put(RESOURCES.pods, {
    metadata: metadataOf("demo-store-0", { labels: labelsOf(identity, "store") }),
    spec: { containers: [{ name: "store", image: "rhea:1" }] },
    status: { conditions: [{ type: "Ready", status: "True" }], containerStatuses: [containerWith({ ready: true })] },
  });
  api.put(RESOURCES.clusterRoleBindings, {
    metadata: { name: "review" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "review" },
    subjects: [{ kind: "ServiceAccount", namespace: "other", name: NAME }],
  });
  const times = { nowMs: 0, wallMs: 0, since: (timestamp?: string) => (timestamp ? Date.parse(timestamp) : undefined) };
  const deps = {
    ...api,
    settings: { tokenReviewBinding: "review" },
    logger: silentLogger,
    isLeader: () => true,
    clock: { monotonicMs: () => times.nowMs },
  } as unknown as PlatformDeps;
  const reconcilerState = new ReconcilerState(identity.uid);
  const context = (mode = "Reconcile") =>
    ({
      deps,
      reconcilerState,
      objects: api.objects(),
      writer: api.writer,
      observed: {},
      plan: { mode },
      times,
    }) as ReconcileContext;
  return {
    api,
    deps,
    context,
    times,
    /** Unless `reached` says otherwise, the rollout gives all gateways the spec at once. */
    sync: async (spec: object = {}, mode = "Reconcile", reached = "all") => {
      api.edit(CLUSTERS, "demo", { spec });
      const read = await readGateways(deps, api.objects(), reconcilerState);
      api.writes.length = 0;
      const final = { settings: { image: "rhea:0" }, pullSecrets: [] };
      const plan = { mode, rollout: { ...COMPLETE, gateways: { reached, final } } };
      const observed = observeGateways(api.caches, api.objects(), read, reconcilerState, times);
      return syncGateway(
        { ...context(), plan, observed, gatewayDeployments: read.deployments } as unknown as ReconcileContext,
        true,
      );
    },
    deployment: (name = NAME) => api.get(RESOURCES.deployments, name),
    observe: async () => {
      const read = await readGateways(deps, api.objects(), reconcilerState);
      const { gateways } = observeGateways(api.caches, api.objects(), read, reconcilerState, context().times);
      return {
        blocked: read.blocked,
        gateways,
        outdated: typeof gateways === "object" && gateways.main.revision.outdated,
      };
    },
    reviewers: () => api.get(RESOURCES.clusterRoleBindings, "review")?.subjects?.map(({ namespace }) => namespace),
    addPod: (status = {}) =>
      api.put(RESOURCES.pods, { metadata: metadataOf("gateway-1", { labels: labelsOf(identity, "gateway") }), status }),
  };
}

describe("spec.gateway", () => {
  it("creates its objects once and removes them all, the second time too", async () => {
    const { api, sync, reviewers } = setUp();
    for (let round = 0; round < 2; round++) {
      const { status } = await sync({ gateway: {} });
      assert.deepEqual(status, {
        url: "https://demo-gateway.ns.svc",
        audience: "rheakv.io/ns/demo",
        readyReplicas: 0,
        replicas: 2,
      });
      const created = api.writes.filter((write) => write.startsWith("apply"));
      assert.deepEqual([created.length, reviewers()], [6, ["other", "ns"]]);
      await sync();
      assert.equal(api.writes.length, 0);
      await sync({ gateway: null });
      for (const write of created) assert.ok(api.writes.includes(write.replace("apply", "delete")), write);
      assert.deepEqual([api.get(RESOURCES.secrets, `${NAME}-tls`), reviewers()], [undefined, ["other"]]);
    }
  });

  it("tells a guest's gateway where its stores are, so that it can start while PD is down", async () => {
    const { api, sync } = setUp();
    await sync({ pd: { cluster: "host" } });
    assert.match(JSON.stringify(api.get(RESOURCES.deployments, NAME)), /host-pd.*--stores=demo-stores\.ns\.svc:7410/);
  });

  it("mounts only users' certificates, and delivers a change without a rollout", async () => {
    const { api, sync, addPod } = setUp();
    await sync();
    addPod();
    await sync({ users: [user("ca"), user("unissued")] });
    await sync();
    assert.deepEqual(api.writes, ["patch pods gateway-1"]);
    assert.deepEqual(secretTexts(api.get(RESOURCES.secrets, NAME) ?? {}), {
      "ca.crt": "CA",
      "user-ca.crt": "user-ca",
      "user-ca.key": "user-ca",
      "users.json": '[{"name":"ca","serviceAccounts":[{"namespace":"team","name":"ca"}]}]',
    });
    const volumes = api.get(RESOURCES.deployments, NAME)?.spec?.template.spec?.volumes;
    assert.deepEqual(
      volumes?.map(({ secret }) => secret?.secretName),
      [`${NAME}-tls`, NAME],
    );
  });

  it("follows suspend, reverts an edit of the Deployment, and writes nothing while paused", async () => {
    const { api, sync } = setUp();
    const replicas = () => api.get(RESOURCES.deployments, NAME)?.spec?.replicas;
    await sync({ suspend: true });
    assert.equal(replicas(), 0);
    await sync({ suspend: false });
    api.edit(RESOURCES.deployments, NAME, { metadata: { generation: 9 }, spec: { replicas: 7 } });
    await sync({}, "Paused");
    assert.equal(replicas(), 7);
    await sync();
    assert.equal(replicas(), 2);
  });

  it("gives a change to a canary that the Service selects, and leaves the other gateways' template", async () => {
    const { api, sync, deployment } = setUp();
    await sync();
    const before = deployment()?.spec;
    await sync({ gateway: { resources: { limits: { memory: "1Gi" } } } }, "Reconcile", "canary");
    const { replicas, template } = deployment(`${NAME}-canary`)?.spec ?? assert.fail();
    assert.deepEqual([deployment()?.spec, replicas], [before, 1]);
    assert.match(JSON.stringify(template), /"memory":"1Gi"/);
    const labels = template.metadata?.labels;
    assert.deepEqual({ ...labels, ...api.get(RESOURCES.services, NAME)?.spec?.selector }, labels);
    await sync({}, "Reconcile", "none");
    assert.deepEqual(api.writes, [`delete deployments ${NAME}-canary`]);
  });

  it("does not count the canary among the ready replicas", async () => {
    const { api, sync } = setUp();
    addReadyPod(api, "gateway-1");
    addReadyPod(api, "canary-1", "a", { [CANARY_LABEL]: "true" });
    assert.equal((await sync()).status?.readyReplicas, 1);
  });

  it("keeps calls in their zone once each has two gateways, and through a failed read", async () => {
    const { api, sync } = setUp();
    const node = { metadata: { name: "new" }, status: { nodeInfo: { kubeletVersion: "v1.34.0" } } };
    api.put(RESOURCES.nodes, node as KubeObject);
    const distribution = () => sync().then(() => api.get(RESOURCES.services, NAME)?.spec?.trafficDistribution);
    await sync();
    for (const [at, zone] of ["a", "a", "b"].entries()) addReadyPod(api, `gateway-${at}`, zone);
    assert.equal(await distribution(), undefined);
    addReadyPod(api, "gateway-3", "b");
    assert.equal(await distribution(), "PreferSameZone");
    Object.assign(api.kube, { find: () => Promise.reject(new RheaError("UNAVAILABLE", "timeout")) });
    await sync();
    assert.ok(!api.writes.includes(`apply services ${NAME}`));
  });

  it("warns while the autoscaler has been unable to read a gateway's metrics for half a minute", async () => {
    const { api, deps, times, sync } = setUp();
    const warnings = async () => (await sync({ gateway: { autoscale: { maxReplicas: 4 } } })).blocked;
    addReadyPod(api, "gateway-1");
    Object.assign(deps, { readGatewayMetrics: () => Promise.reject(new Error("timed out")) });
    assert.deepEqual(await warnings(), []);
    times.nowMs += 35_000;
    assert.match((await warnings())[0]?.reason ?? "", /lacks the metrics of pod gateway-1: timed out; .* port 7411/);
    Object.assign(deps, { readGatewayMetrics: () => Promise.resolve("") });
    assert.deepEqual(await warnings(), []);
  });

  it("tells a pod that a quota refuses from one that a policy refuses", async () => {
    const { api, sync, observe } = setUp();
    await sync();
    const sinceFor = async (message: string) => {
      const conditions = [{ type: "ReplicaFailure", message, lastTransitionTime: "1970-01-01T00:00:07Z" }];
      api.edit(RESOURCES.deployments, NAME, { status: { conditions } });
      const { gateways } = await observe();
      return typeof gateways === "object" && gateways.main.lacksQuotaSinceMs;
    };
    assert.equal(await sinceFor('pods "demo-gateway-1" is forbidden: exceeded quota: team'), 7_000);
    assert.equal(await sinceFor('pods "demo-gateway-1" is forbidden: violates PodSecurity'), undefined);
  });

  for (const hasSeenSpec of [true, false])
    it(`takes over a Deployment of release 0.6.0 without a restart; its status is current: ${hasSeenSpec}`, async () => {
      const { api, sync, deployment, observe } = setUp();
      await sync({ gateway: { resources: { limits: { memory: "1Gi" } } } });
      downgrade(api, hasSeenSpec);
      const before = deployment()?.spec?.template;
      assert.equal((await observe()).outdated, undefined);
      await sync({ gateway: { replicas: 3 } }, "Reconcile", "none");
      assert.deepEqual([deployment()?.spec?.template, (await observe()).outdated], [before, undefined]);
    });

  it("rolls out an edit that the operator of release 0.6.0 has missed", async () => {
    const { api, sync, observe } = setUp();
    await sync({ gateway: { resources: { limits: { memory: "1Gi" } } } });
    downgrade(api, false);
    api.edit(CLUSTERS, "demo", { spec: { gateway: { resources: null } } });
    assert.match(String((await observe()).outdated), /limits.memory 1Gi -> default/);
  });

  it("rejects a change whose pod cannot be built, and does not take a failed read for a missing Deployment", async () => {
    const { api, sync, observe } = setUp();
    await sync();
    api.edit(CLUSTERS, "demo", { spec: { gateway: { podTemplate: { spec: { serviceAccountName: "x" } } } } });
    const { blocked, gateways } = await observe();
    assert.match(blocked[0]?.reason ?? "", /until its successor passes a dry run: .*serviceAccountName/);
    assert.ok(typeof gateways === "object" && gateways.isRejected);
    Object.assign(api.kube, { find: () => Promise.reject(new RheaError("UNAVAILABLE", "timeout")) });
    assert.equal((await observe()).gateways, "unknown");
  });

  it("rejects no change for a dry run that times out", async () => {
    const { api, sync, observe } = setUp();
    await sync();
    api.edit(CLUSTERS, "demo", { spec: { gateway: { resources: { limits: { memory: "1Gi" } } } } });
    Object.assign(api.kube, { create: () => Promise.reject(new RheaError("UNAVAILABLE", "timeout")) });
    const { blocked, outdated } = await observe();
    assert.deepEqual([blocked, typeof outdated], [[], "string"]);
  });

  it("stays ready while an external autoscaler's new gateways start", async () => {
    const { api, sync } = setUp();
    await sync({ gateway: { autoscale: { mode: "External" } } });
    api.edit(RESOURCES.deployments, NAME, { spec: { replicas: 3 } });
    await sync();
    api.edit(RESOURCES.deployments, NAME, { status: { replicas: 3, updatedReplicas: 3, readyReplicas: 1 } });
    assert.equal((await sync()).unready, undefined);
  });

  it("leaves the replicas to an external autoscaler, through a change and except for a suspension", async () => {
    const { api, sync, deployment } = setUp();
    await sync({ gateway: { autoscale: { mode: "External" } } });
    api.edit(RESOURCES.deployments, NAME, { metadata: { generation: 9 }, spec: { replicas: 7 } });
    const counts = [];
    for (const spec of [
      { gateway: { resources: { limits: { memory: "1Gi" } } } },
      { suspend: true },
      { suspend: false },
    ]) {
      await sync(spec);
      counts.push(deployment()?.spec?.replicas);
    }
    assert.deepEqual(counts, [7, 0, 2]);
  });

  it("is unready until the rollout is complete, and names a pod's failure", async () => {
    const { api, sync, addPod } = setUp();
    assert.ok((await sync()).unready);
    api.edit(RESOURCES.deployments, NAME, { status: { replicas: 3, updatedReplicas: 1, readyReplicas: 2 } });
    addPod({
      containerStatuses: [containerWith({ name: "gateway", lastState: { terminated: { reason: "OOMKilled" } } })],
    });
    assert.match((await sync()).unready?.message ?? "", /1 are up to date: pod gateway-1: it ran out of memory/);
    api.edit(RESOURCES.deployments, NAME, { status: { replicas: 2, updatedReplicas: 2 } });
    assert.equal((await sync()).unready, undefined);
  });

  for (const [reason, output, expected] of [
    ["OOMKilled", "ready", /out of memory \(OOMKilled/],
    ["Error", "FATAL ERROR: JavaScript heap out of memory", /out of memory \(JavaScript heap/],
    ["Error", "no such file", /exited with code 1: no such file$/],
  ] as const)
    it(`explains an exit after "${output}" without quoting the audit log`, async () => {
      const { api, sync, addPod } = setUp();
      await sync();
      api.edit(RESOURCES.deployments, NAME, { status: { replicas: 2 } });
      const message = `ys":["secret"]}\n{"log":"audit","keys":["secret"]}\n${output}\n`;
      const state = { terminated: { exitCode: 1, reason, message } };
      addPod({ containerStatuses: [containerWith({ name: "gateway", state })] });
      const shown = (await sync()).unready?.message ?? "";
      assert.match(shown, expected);
      assert.doesNotMatch(shown, /secret/);
    });

  it("sizes the heap by the memory limit, also by a template's, whose options come last", async () => {
    const { api, sync } = setUp();
    const optionsWith = async (gateway: object) => {
      await sync({ gateway });
      const env = api.get(RESOURCES.deployments, NAME)?.spec?.template.spec?.containers[0]?.env;
      return env?.filter(({ name }) => name === "NODE_OPTIONS").map(({ value }) => value);
    };
    assert.deepEqual(await optionsWith({}), []);
    assert.deepEqual(await optionsWith({ resources: { limits: { memory: "512Mi" } } }), ["--max-old-space-size=256"]);
    const env = [{ name: "NODE_OPTIONS", value: "--trace-warnings" }];
    const podTemplate = { spec: { containers: [{ name: "gateway", env, resources: { limits: { memory: "1Gi" } } }] } };
    assert.deepEqual(await optionsWith({ podTemplate }), ["--max-old-space-size=512 --trace-warnings"]);
  });

  it("sets the Service's fields, and applies it again when one is removed", async () => {
    const { api, sync } = setUp();
    const fields = {
      type: "LoadBalancer",
      externalTrafficPolicy: "Local",
      loadBalancerClass: "example.com/internal",
      loadBalancerSourceRanges: ["192.0.2.0/24"],
    };
    await sync({ gateway: { service: { ...fields, nodePort: 30443 } } });
    const spec = api.get(RESOURCES.services, NAME)?.spec;
    assert.equal(spec?.ports?.[0]?.nodePort, 30443);
    assert.deepEqual(spec, { ...spec, ...fields });
    await sync();
    assert.equal(api.writes.length, 0);
    await sync({ gateway: { service: { loadBalancerSourceRanges: null } } });
    assert.deepEqual(api.writes, [`apply services ${NAME}`]);
  });

  for (const [what, spec, reason] of [
    [
      "a template's memory limit in millibytes",
      {
        gateway: {
          podTemplate: { spec: { containers: [{ name: "gateway", resources: { limits: { memory: "512m" } } }] } },
        },
      },
      /limits.memory is below 1Mi/,
    ],
    [
      "another ServiceAccount for the pods",
      { gateway: { podTemplate: { spec: { serviceAccountName: "x" } } } },
      /serviceAccountName cannot be set/,
    ],
    ["a ServiceAccount of two users", { users: [user("a", "app"), user("b", "app")] }, /users a and b name it/],
    ["ServiceAccounts without a gateway", { gateway: null }, /set spec.gateway/],
  ] as const)
    it(`reports ${what}`, async () => assert.match((await setUp().sync(spec)).blocked[0]?.reason ?? "", reason));

  it("neither binds nor deletes somebody else's ServiceAccount of its name", async () => {
    const { api, sync, reviewers } = setUp();
    api.put(RESOURCES.serviceAccounts, { metadata: { name: NAME, namespace: "ns" } });
    assert.match((await sync()).blocked[0]?.reason ?? "", /does not belong to this cluster/);
    assert.deepEqual(reviewers(), ["other"]);
    await sync({ gateway: null });
    assert.ok(api.get(RESOURCES.serviceAccounts, NAME));
  });

  it("unbinds the gateways of deleted clusters, but only in watched namespaces", async () => {
    const { deps, sync, reviewers } = setUp();
    await sync();
    await pruneTokenReviewers(deps, "ns");
    assert.deepEqual(reviewers(), ["other", "ns"]);
    await pruneTokenReviewers(deps, undefined);
    assert.deepEqual(reviewers(), ["ns"]);
  });

  it("leaves a binding's subjects that are not gateways", async () => {
    const { api, deps } = setUp();
    const subjects = [
      { kind: "ServiceAccount", namespace: "ns", name: "vault" },
      { kind: "Group", name: NAME },
    ];
    const binding = api.get(RESOURCES.clusterRoleBindings, "review") ?? assert.fail();
    api.put(RESOURCES.clusterRoleBindings, { ...binding, subjects });
    await pruneTokenReviewers(deps, undefined);
    assert.deepEqual(api.get(RESOURCES.clusterRoleBindings, "review")?.subjects, subjects);
  });

  it("gives the ServiceAccounts' namespaces the CA certificate and no key", async () => {
    const { api, context } = setUp();
    const annotations = { "rheakv.io/copy-from": "ns/demo" };
    api.put(RESOURCES.secrets, { metadata: { name: `${NAME}-ca`, namespace: "team", annotations } });
    assert.deepEqual(await syncSecretCopies(context()), []);
    assert.deepEqual(secretTexts(api.get(RESOURCES.secrets, `${NAME}-ca`, "team") ?? {}), { "ca.crt": "CA" });
  });
});
