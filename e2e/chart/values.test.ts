/** What the real Helm renders from the chart's values, alone and as a subchart. */
import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { parseAllDocuments } from "yaml";
import { CHART, render, type Manifest } from "../harness/helm.js";
import { inClone } from "../harness/page.js";
import { areInstalled } from "../harness/process.js";

type Fields = Readonly<Record<string, unknown>>;
type Container = Fields & { args: string[]; env: object[]; volumeMounts: object[] };
type PodSpec = Fields & { containers: [Container, ...object[]]; volumes: object[] };
type Deployment = Manifest<Fields & { template: Manifest<PodSpec> }>;

const ON = { enabled: true };
const ALL_OBJECTS = {
  replicas: 2,
  watchNamespaces: ["tenant"],
  metrics: { serviceMonitor: ON, podMonitor: ON, prometheusRule: ON, dashboard: ON },
};
const RESTRICTED = { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } };
const NO_UID = { podSecurityContext: { runAsUser: null, runAsGroup: null } };

const ofKind = (objects: Manifest[], kind: string) => objects.filter((object) => object.kind === kind);
const deploymentOf = (objects: Manifest[]) => ofKind(objects, "Deployment")[0] as Deployment;
const podOf = (objects: Manifest[]) => deploymentOf(objects).spec.template.spec;

function assertNoUid(objects: Manifest[]): void {
  for (const pod of [podOf(objects), ofKind(objects, "Pod")[0]?.spec as PodSpec])
    assert.deepEqual(pod["securityContext"], RESTRICTED);
}

describe("the chart (needs helm)", function () {
  this.timeout(60_000);
  const folder = folderPerTest();
  before(function () {
    if (!areInstalled("helm")) this.skip();
  });

  function parentChart(dependency: object, values: object = {}): string {
    cpSync(CHART, folder("charts/rhea"), { recursive: true });
    const dependencies = [{ name: "rhea", version: "*", ...dependency }];
    const chart = { apiVersion: "v2", name: "platform", version: "1.0.0", dependencies };
    writeFileSync(folder("Chart.yaml"), JSON.stringify(chart));
    writeFileSync(folder("values.yaml"), JSON.stringify(values));
    return folder();
  }

  it("omits the UID on request, and by default on OpenShift", () => {
    assertNoUid(render(NO_UID));
    assertNoUid(render({ podSecurityContext: null }));
    assertNoUid(render({}, CHART, "--api-versions=security.openshift.io/v1"));
  });

  it("merges security contexts over the restricted profile", () => {
    const podSecurityContext = { runAsUser: 1_000_670_000, runAsGroup: 0, fsGroup: 1_000_670_000 };
    const values = { podSecurityContext, containerSecurityContext: { readOnlyRootFilesystem: false } };
    const pod = podOf(render(values, CHART, "--api-versions=security.openshift.io/v1"));
    assert.deepEqual(pod["securityContext"], { ...RESTRICTED, ...podSecurityContext });
    assert.deepEqual(pod.containers[0]["securityContext"], {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: false,
      capabilities: { drop: ["ALL"] },
    });
  });

  it("gives the operator and its ServiceMonitor one token, and the clusters' PodMonitor none", () => {
    for (const [tokenSecret, made] of [
      ["", 1],
      ["own", 0],
    ] as const) {
      const objects = render({ metrics: { ...ALL_OBJECTS.metrics, tokenSecret } });
      const secrets = ofKind(objects, "Secret").map(({ metadata }) => metadata.name);
      const name = secrets[0] ?? tokenSecret;
      assert.equal(secrets.length, made);
      assert.ok(JSON.stringify(ofKind(objects, "ServiceMonitor")).includes(JSON.stringify({ name, key: "token" })));
      assert.match(JSON.stringify(podOf(objects)), new RegExp(`--metrics-token-file=.*"secretName":"${name}"`));
      assert.doesNotMatch(JSON.stringify(ofKind(objects, "PodMonitor")), /authorization/);
    }
    assert.doesNotMatch(JSON.stringify(podOf(render({}))), /metrics-token/);
  });

  it("passes the cluster domain only if it is set", () => {
    assert.doesNotMatch(podOf(render({})).containers[0].args.join(), /cluster-domain/);
    assert.ok(podOf(render({ clusterDomain: "corp.test" })).containers[0].args.includes("--cluster-domain=corp.test"));
    assert.throws(() => render({ clusterDomain: "corp test" }), /clusterDomain/);
  });

  it("passes pod settings through and appends the extra lists", () => {
    const direct = {
      automountServiceAccountToken: false,
      dnsPolicy: "None",
      dnsConfig: { nameservers: ["::1"] },
      hostAliases: [{ ip: "::1", hostnames: ["a"] }],
      runtimeClassName: "gvisor",
      schedulerName: "other",
      initContainers: [{ name: "init", image: "init" }],
      imagePullSecrets: [{ name: "pull" }],
      topologySpreadConstraints: [{ maxSkew: 2, topologyKey: "zone", labelSelector: { matchLabels: { a: "b" } } }],
    };
    const extra = {
      extraArgs: ["--kubeconfig=/a: #b"],
      extraEnv: [{ name: "A", value: "1" }],
      extraEnvFrom: [{ secretRef: { name: "proxy" } }],
      extraVolumes: [{ name: "ca", configMap: { name: "ca" } }],
      extraVolumeMounts: [{ name: "ca", mountPath: "/ca" }],
      extraContainers: [{ name: "proxy", image: "proxy" }],
    };
    const objects = render({
      ...direct,
      ...extra,
      strategy: { type: "Recreate" },
      revisionHistoryLimit: 0,
      readinessProbe: { periodSeconds: 9 },
    });
    const pod = podOf(objects);
    assert.deepEqual(pod, { ...pod, ...direct });
    const [{ args, env, envFrom, volumeMounts, readinessProbe }, ...sidecars] = pod.containers;
    assert.deepEqual(
      [args.slice(-1), env.slice(-1), envFrom, pod.volumes.slice(1), volumeMounts.slice(1), sidecars],
      Object.values(extra),
    );
    assert.deepEqual(readinessProbe, {
      httpGet: { path: "/readyz", port: "http" },
      periodSeconds: 9,
      timeoutSeconds: 5,
    });
    const { strategy, revisionHistoryLimit } = deploymentOf(objects).spec;
    assert.deepEqual([strategy, revisionHistoryLimit], [{ type: "Recreate" }, 0]);
  });

  it("sets the IP families of the Service", () => {
    const service = { ipFamilyPolicy: "SingleStack", ipFamilies: ["IPv6"] };
    const objects = render({ metrics: { service } });
    const spec = ofKind(objects, "Service")[0]?.spec as Fields;
    assert.deepEqual(spec, { ...spec, ...service });
  });

  it("puts common labels and annotations on every object", () => {
    const objects = render({
      ...ALL_OBJECTS,
      commonLabels: { "app.kubernetes.io/part-of": "platform" },
      commonAnnotations: { owner: "a: b" },
    });
    for (const { kind, metadata } of [...objects, deploymentOf(objects).spec.template]) {
      assert.equal(metadata.labels?.["app.kubernetes.io/part-of"], "platform", kind);
      assert.equal(metadata.annotations?.["owner"], "a: b", kind);
    }
  });

  it("refuses to change a selector label", () => {
    assert.throws(() => render({ podLabels: { "app.kubernetes.io/name": "x" } }), /selects the operator's pods/);
  });

  it("overrides the name and the namespace everywhere", () => {
    const objects = render({ ...ALL_OBJECTS, nameOverride: "kv", namespaceOverride: "databases" });
    const { name, namespace } = deploymentOf(objects).metadata;
    assert.deepEqual([name, namespace], ["rhea-kv", "databases"]);
    assert.doesNotMatch(JSON.stringify(objects), /rhea-system/);
  });

  it("is a conditional subchart under an alias", () => {
    const parent = parentChart({ alias: "kv", condition: "kv.enabled" }, { kv: { ...ON, ...NO_UID } });
    const objects = render({}, parent);
    assertNoUid(objects);
    assert.equal(ofKind(objects, "CustomResourceDefinition").length, 6);
    assert.deepEqual(render({ kv: { enabled: false } }, parent), []);
  });

  it("renders nothing when disabled, even without a condition", () => {
    assert.deepEqual(render({ rhea: { ...ALL_OBJECTS, enabled: false } }, parentChart({})), []);
  });

  it("takes defaults from a parent's global values", () => {
    const global = {
      imageRegistry: "mirror.example",
      imagePullSecrets: ["a", { name: "b" }],
      priorityClassName: "high",
      clusterDomain: "corp.test",
      commonLabels: { team: "db" },
      unrelated: 1,
    };
    const parent = parentChart({}, { global });
    const objects = render({ rhea: { image: { tag: "1", pullSecrets: ["a"] } } }, parent);
    const { containers, imagePullSecrets, priorityClassName } = podOf(objects);
    assert.equal(containers[0]["image"], "mirror.example/rhea:1");
    assert.ok(containers[0].args.includes("--cluster-domain=corp.test"));
    assert.deepEqual([imagePullSecrets, priorityClassName], [[{ name: "a" }, { name: "b" }], "high"]);
    assert.equal(deploymentOf(objects).metadata.labels?.["team"], "db");
    const own = render({ rhea: { image: { tag: "1", registry: "own.example" } } }, parent);
    assert.equal(podOf(own).containers[0]["image"], "own.example/rhea:1");
  });

  it("renders the same objects from the reused values of 0.1.0, with the image's own UID", () => {
    cpSync(CHART, folder(), { recursive: true });
    cpSync(inClone("e2e/chart/values-0.1.0.yaml"), folder("values.yaml"));
    const objects = render(ALL_OBJECTS, folder());
    assert.deepEqual(objects, render({ ...ALL_OBJECTS, ...NO_UID }));
    assert.equal(deploymentOf(objects).metadata.name, "rhea-operator");
    assert.deepEqual(deploymentOf(objects).spec["selector"], {
      matchLabels: { "app.kubernetes.io/name": "rhea-operator", "app.kubernetes.io/instance": "rhea" },
    });
  });

  it("with watchNamespaces, grants nothing on Rhea's resources cluster-wide", () => {
    type Rbac = Manifest & { roleRef?: { name: string }; rules?: Record<"apiGroups" | "resources", string[]>[] };
    const objects: Rbac[] = render({ watchNamespaces: ["other", "tenant"] }, CHART, "--kube-version=1.33.0");
    const bound = objects.filter(({ kind }) => kind === "ClusterRoleBinding").map(({ roleRef }) => roleRef?.name);
    const roles = objects.filter(({ kind, metadata }) => kind === "ClusterRole" && bound.includes(metadata.name));
    const groups = new Set(roles.flatMap(({ rules = [] }) => rules.flatMap(({ apiGroups }) => apiGroups)));
    assert.deepEqual([...groups].sort(), [
      "",
      "authentication.k8s.io",
      "certificates.k8s.io",
      "rbac.authorization.k8s.io",
      "storage.k8s.io",
    ]);
    const resources = new Set(roles.flatMap(({ rules = [] }) => rules.flatMap((rule) => rule.resources)));
    assert.deepEqual([...resources].sort(), [
      "certificatesigningrequests",
      "certificatesigningrequests/approval",
      "certificatesigningrequests/status",
      "clusterrolebindings",
      "clusterroles",
      "namespaces",
      "nodes",
      "persistentvolumes",
      "signers",
      "storageclasses",
      "tokenreviews",
    ]);
    assert.deepEqual(
      ofKind(objects, "Role")
        .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`)
        .sort(),
      ["other/rhea-system-rhea-operator", "rhea-system/rhea-operator-leader", "tenant/rhea-system-rhea-operator"],
    );
    assert.ok(podOf(objects).containers[0].args.includes("--watch-namespaces=other,tenant"));
    const name = ofKind(objects, "RoleBinding").find(({ metadata }) => metadata.namespace === "tenant")?.metadata.name;
    assert.deepEqual(podOf(objects).containers[0].env.at(-1), { name: "RHEA_ROLE_BINDING", value: name });
    assert.ok(ofKind(objects, "ClusterRole").some(({ metadata }) => metadata.name === `${name}-finalizers`));
  });

  it("keeps the gateways' permission to review tokens with the CRDs, and no other permission", () => {
    const kept = (values: object) =>
      render({ crds: { install: false, ...values } })
        .filter(({ metadata }) => metadata.annotations?.["helm.sh/resource-policy"] === "keep")
        .map(({ kind, metadata }) => `${kind} ${metadata.name}`);
    const name = "rhea-system-rhea-operator-token-review";
    assert.deepEqual(kept({}), [`ClusterRole ${name}`, `ClusterRoleBinding ${name}`]);
    assert.deepEqual(kept({ keep: false }), []);
  });

  it("protects the CRDs from Argo CD, Flux and Helm, unless crds.keep is false", () => {
    const annotations = (objects: Manifest[]) =>
      ofKind(objects, "CustomResourceDefinition").map(({ metadata }) => metadata.annotations);
    const options = "argocd.argoproj.io/sync-options";
    const gitops = { [options]: "Prune=false,Delete=false", "kustomize.toolkit.fluxcd.io/prune": "disabled" };
    const plain = parseAllDocuments(readFileSync(inClone("charts/rhea-operator.yaml"), "utf8"));
    assert.deepEqual(annotations(render({})), Array(6).fill({ ...gitops, "helm.sh/resource-policy": "keep" }));
    assert.deepEqual(annotations(plain.map((document) => document.toJS() as Manifest)), Array(6).fill(gitops));
    assert.deepEqual(annotations(render({ crds: { keep: false } })), Array(6).fill(undefined));
    const [merged] = annotations(render({ crds: { annotations: { [options]: "ServerSideApply=true" } } }));
    assert.equal(merged?.[options], "Prune=false,Delete=false,ServerSideApply=true");
  });
});
