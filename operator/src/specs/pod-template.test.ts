import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import * as fc from "fast-check";
import { resolveCluster, type PodTemplate, type RheaClusterSpec } from "../api/index.js";
import type { Component } from "./identity.js";
import { describeDifference, podSettingsOf } from "./pod-settings.js";
import { buildPdPod } from "./pd-pod.js";
import { buildStorePod } from "./store-pod.js";

function podOf(given: Partial<RheaClusterSpec>, component: Component = "store") {
  const object = { spec: { stores: { replicas: 3 }, ...given } };
  const input = {
    cluster: { name: "demo", namespace: "ns", uid: "u-1", clusterId: 42 },
    desired: resolveCluster(object, 1),
    name: `demo-${component}-0`,
    image: "rhea:1",
    podSettings: podSettingsOf(object, component, undefined),
  };
  const first = { isFirst: true, hasServed: false, isInitialised: false, others: [] };
  const { metadata, spec } = component === "store" ? buildStorePod(input) : buildPdPod({ ...input, ...first });
  assert.ok(metadata && spec?.containers[0]);
  const main = spec.containers[0];
  const env = Object.fromEntries((main.env ?? []).map(({ name, value }) => [name, value]));
  return { metadata, spec, main, env, podSettings: input.podSettings };
}

const templated = (podTemplate: PodTemplate) => podOf({ stores: { replicas: 3, podTemplate } });
const inStore = (fields: object) => ({ spec: { containers: [{ name: "store", ...fields }] } });
const SIDECAR = { name: "agent", image: "agent:1" };

describe("podTemplate", () => {
  it("adds metadata and pod fields to its own component only", () => {
    const podTemplate = {
      metadata: { labels: { team: "a" }, annotations: { note: "b" } },
      spec: { priorityClassName: "high", serviceAccountName: "rhea" },
    };
    const { metadata, spec } = podOf({ pd: { podTemplate } }, "pd");
    const plain = podOf({}, "pd");
    assert.deepEqual(metadata.labels, { ...plain.metadata.labels, team: "a" });
    assert.equal(metadata.annotations?.["note"], "b");
    assert.deepEqual(spec, { ...plain.spec, ...podTemplate.spec });
    assert.deepEqual(podOf({ pd: { podTemplate } }), podOf({}));
  });

  it("merges containers, env and volumes by name, and keeps Rhea's container first", () => {
    const mount = { name: "extra", mountPath: "/extra" };
    const store = { name: "store", env: [{ name: "UV_THREADPOOL_SIZE", value: "32" }], volumeMounts: [mount] };
    const volumes = [
      { name: "extra", emptyDir: {} },
      { name: "tmp", ephemeral: {} },
    ];
    const { spec, main, env } = templated({ spec: { containers: [SIDECAR, store], volumes } });
    const plain = podOf({});
    assert.deepEqual(spec.containers.slice(1), [SIDECAR]);
    assert.deepEqual(env, { ...plain.env, UV_THREADPOOL_SIZE: "32" });
    assert.equal(main.env?.length, plain.main.env?.length);
    assert.deepEqual(main.volumeMounts, [...(plain.main.volumeMounts ?? []), mount]);
    assert.deepEqual(spec.volumes?.slice(2), volumes);
  });

  it("merges spread by topology key, and keeps the operator's tolerations", () => {
    const zone = { topologyKey: "topology.kubernetes.io/zone", whenUnsatisfiable: "DoNotSchedule" };
    const { spec } = templated({ spec: { topologySpreadConstraints: [zone], tolerations: [{ key: "db" }] } });
    const { topologySpreadConstraints: [first, ...rest] = [], tolerations = [] } = podOf({}).spec;
    assert.deepEqual(spec.topologySpreadConstraints, [{ ...first, ...zone }, ...rest]);
    assert.deepEqual(spec.tolerations, [...tolerations, { key: "db" }]);
  });

  it("tunes probes, and leaves a probe one handler", () => {
    const tcpSocket = { port: "grpc" };
    const { main } = templated(inStore({ readinessProbe: { periodSeconds: 9 }, livenessProbe: { tcpSocket } }));
    assert.deepEqual(main.readinessProbe, { ...podOf({}).main.readinessProbe, periodSeconds: 9 });
    assert.deepEqual([main.livenessProbe?.httpGet, main.livenessProbe?.tcpSocket], [undefined, tcpSocket]);
  });

  it("passes unknown fields on, for the API server to name", () => {
    assert.ok("priorityClasName" in templated({ spec: { priorityClasName: "x" } }).spec);
  });

  it("outdates pods when it is set, changed or removed, without showing its values", () => {
    const podSettings = (value: string) => templated(inStore({ env: [{ name: "TOKEN", value }] })).podSettings;
    const none = podOf({}).podSettings;
    for (const [made, wanted] of [
      [none, podSettings("a")],
      [podSettings("a"), podSettings("b")],
      [podSettings("a"), none],
    ] as const)
      assert.equal(describeDifference(made, "rhea:1", wanted), "podTemplate (TOKEN)");
    assert.equal(describeDifference(none, "rhea:1", templated({}).podSettings), undefined);
  });

  const refused: readonly (readonly [path: string, template: object])[] = [
    ["affinity", { affinity: {} }],
    ["metadata.lables", { metadata: { lables: {} } }],
    ["metadata.name", { metadata: { name: "x" } }],
    ["spec.hostname", { spec: { hostname: "x" } }],
    ["spec.subdomain", { spec: { subdomain: null } }],
    ["spec.hostNetwork", { spec: { hostNetwork: true } }],
    ["spec.dnsPolicy", { spec: { dnsPolicy: "Default" } }],
    ["spec.nodeName", { spec: { nodeName: "x" } }],
    ["spec.restartPolicy", { spec: { restartPolicy: "Never" } }],
    ["spec.activeDeadlineSeconds", { spec: { activeDeadlineSeconds: 9 } }],
    ["spec.containers", { spec: { containers: { name: "store" } } }],
    ["spec.containers[0]", { spec: { containers: [{ image: "x" }] } }],
    ["spec.containers[agent]", { spec: { containers: [SIDECAR, SIDECAR] } }],
    ["spec.containers[rhea]", { spec: { containers: [{ name: "rhea" }] } }],
    ["spec.containers[agent].ports", { spec: { containers: [{ ...SIDECAR, ports: [{ containerPort: 7410 }] }] } }],
    [
      "spec.containers[agent].ports",
      { spec: { containers: [{ ...SIDECAR, ports: [{ name: "etcd", containerPort: 1 }] }] } },
    ],
    ["spec.initContainers[agent]", { spec: { initContainers: [{ ...SIDECAR, securityContext: { runAsUser: 0 } }] } }],
    ["spec.volumes[data]", { spec: { volumes: [{ name: "data", emptyDir: {} }] } }],
    ["spec.volumes[log]", { spec: { volumes: [{ name: "log", emptyDir: {} }] } }],
    ["spec.containers[store].image", inStore({ image: "x" })],
    ["spec.containers[store].args", inStore({ args: [] })],
    ["spec.containers[store].readinessProbe", inStore({ readinessProbe: null })],
    ["spec.containers[store].readinessProbe", inStore({ readinessProbe: { httpGet: { path: "/livez" } } })],
    ...["/var/lib/rhea", "/var/lib//rhea/data/", "/etc/rhea/tls", "/opt"].map(
      (mountPath) =>
        [
          `spec.containers[store].volumeMounts[${mountPath}]`,
          inStore({ volumeMounts: [{ name: "tmp", mountPath }] }),
        ] as const,
    ),
    ...["NODE_NAME", "RHEA_DATA_DIR", "RHEA_LOG_DIR", "RHEA_INSECURE", "RHEA_RAFT_ADDRESS"].map(
      (name) => [`spec.containers[store].env[${name}]`, inStore({ env: [{ name, value: "x" }] })] as const,
    ),
    ["spec.containers[store].env[NODE_OPTIONS]", inStore({ env: [{ name: "NODE_OPTIONS", valueFrom: {} }] })],
  ];
  for (const [path, template] of refused) {
    it(`refuses ${JSON.stringify(template)}`, () => {
      assert.throws(
        () => templated(template),
        ({ message }: Error) => message.includes(`stores.podTemplate.${path} `),
      );
    });
  }

  it("keeps the data volume or is refused, whatever it holds @slow", async () => {
    const fields = (value: fc.Arbitrary<unknown>, ...keys: string[]) =>
      fc.dictionary(fc.constantFrom(...keys), value, { maxKeys: 2 });
    const json = fc.jsonValue({ maxDepth: 1 });
    const value = fc.oneof(
      json,
      fc.array(fields(json, "name", "mountPath", "value"), { maxLength: 2 }),
      fields(json, "limits"),
    );
    const container = fields(value, "env", "ports", "volumeMounts", "resources", "securityContext", "livenessProbe");
    const spec = fields(
      value,
      "containers",
      "initContainers",
      "volumes",
      "securityContext",
      "tolerations",
      "constructor",
    );
    const plain = podOf({});
    const property = fc.property(fc.oneof(container.map(inStore), fc.record({ spec })), (template) => {
      try {
        const pod = templated(template);
        assert.deepEqual(pod.spec.volumes?.[0], plain.spec.volumes?.[0]);
        assert.deepEqual(pod.main.volumeMounts?.[0], plain.main.volumeMounts?.[0]);
      } catch (error) {
        if (!(error instanceof RheaError)) throw error;
      }
    });
    await fc.assert(property, { numRuns: 500 });
  });
});

describe("user IDs of pods", () => {
  it("are omitted for a platform that assigns them, and certificates stay readable", () => {
    for (const component of ["store", "pd"] as const) {
      const { spec, podSettings } = podOf({ userIds: "Platform" }, component);
      assert.doesNotMatch(JSON.stringify(spec), /"(runAsUser|runAsGroup|fsGroup)"/);
      assert.equal(spec.securityContext?.runAsNonRoot, true);
      assert.equal(spec.volumes?.find(({ name }) => name === "tls")?.secret?.defaultMode, 0o444);
      assert.equal(
        describeDifference(podSettings, "rhea:1", podOf({}, component).podSettings),
        "userIds Platform -> default",
      );
    }
  });

  it("can be set or removed by the template", () => {
    const { securityContext } = templated({
      spec: { securityContext: { runAsUser: 1000670000, runAsGroup: null } },
    }).spec;
    const { runAsGroup: _, ...rest } = podOf({}).spec.securityContext ?? {};
    assert.deepEqual(securityContext, { ...rest, runAsUser: 1000670000 });
  });
});

describe("environment of pods", () => {
  const heapOf = ({ env }: ReturnType<typeof podOf>) => /old-space-size=(\d+)/.exec(env["NODE_OPTIONS"] ?? "")?.[1];

  it("asks for both IP families", () => {
    for (const component of ["store", "pd"] as const) assert.equal(podOf({}, component).env["RHEA_DUAL_STACK"], "true");
  });

  it("sizes the heap by the memory limit", () => {
    const sizes = { "128Mi": "64", "256Mi": "96", "512Mi": "256", "4Gi": "2048", "14Gi": "7168", "1G": "476" };
    for (const [memory, heap] of Object.entries(sizes)) {
      const resources = { limits: { memory } };
      assert.equal(heapOf(podOf({ stores: { replicas: 3, resources } })), heap);
      assert.equal(heapOf(podOf({ pd: { resources } }, "pd")), heap);
      assert.equal(heapOf(templated(inStore({ resources }))), heap);
    }
  });

  it("lets a request without a limit raise the heap, but never lower it", () => {
    const requesting = (memory: string) =>
      heapOf(podOf({ stores: { replicas: 3, resources: { requests: { memory } } } }));
    assert.deepEqual([requesting("1Gi"), requesting("32Gi")], [undefined, "16384"]);
  });

  it("puts the template's NODE_OPTIONS last, after the variables that it may refer to", () => {
    const env = [
      { name: "MIB", value: "700" },
      { name: "NODE_OPTIONS", value: "--max-old-space-size=$(MIB)" },
    ];
    const { main } = templated(inStore({ env, resources: { limits: { memory: "1Gi" } } }));
    assert.equal(
      main.env?.at(-1)?.value,
      "--max-semi-space-size=8 --max-old-space-size=512 --max-old-space-size=$(MIB)",
    );
  });
});
