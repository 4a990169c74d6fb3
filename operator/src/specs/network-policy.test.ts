import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolveCluster, type RheaClusterSpec } from "../api/index.js";
import { buildBackupNetworkPolicy, buildGatewayNetworkPolicy, buildNetworkPolicy } from "./network-policy.js";

const CLUSTER = { name: "demo", namespace: "ns", uid: "u", clusterId: 7 };

function policiesOf(fields: Partial<RheaClusterSpec>) {
  const spec = { stores: { replicas: 3 }, etcd: { enabled: true }, gateway: {}, ...fields };
  const desired = resolveCluster({ metadata: { name: "demo" }, spec }, 1, { defaultImage: "rhea:1" });
  const { clientNamespaceLabels, metricsNamespaceLabels } = desired.networkPolicy;
  const options = { metricsNamespaceLabels, operatorNamespace: "system" };
  return [
    buildNetworkPolicy(CLUSTER, clientNamespaceLabels, ["guest"], desired.etcd, options),
    buildGatewayNetworkPolicy(CLUSTER, desired),
  ];
}

function sourcesOf(port: number, fields: Partial<RheaClusterSpec>) {
  const rules = policiesOf(fields).flatMap(({ spec }) => spec?.ingress ?? []);
  return rules
    .filter(({ ports }) => ports?.some((one) => one.port === port))
    .flatMap<unknown>(({ from }) => from ?? "anyone");
}

describe("a cluster's network policy", () => {
  const { spec } = buildNetworkPolicy(CLUSTER, undefined);
  const ownPods = [{ podSelector: spec?.podSelector }];

  it("opens raft's ports to the cluster's own pods alone", () => {
    for (const raft of [8400, 8410]) {
      const rules = spec?.ingress?.filter(({ ports }) => ports?.some(({ port }) => port === raft) ?? true);
      assert.deepEqual(
        rules?.map(({ from }) => from),
        [ownPods],
      );
    }
  });

  it("lets them reach each other and DNS, and nothing else", () => {
    assert.ok(spec?.policyTypes?.includes("Egress"));
    assert.deepEqual(
      spec?.egress?.map(({ to, ports }) => [to, [...new Set(ports?.map(({ port }) => port))]]),
      [
        [ownPods, [7400, 7410, 8400, 8410, 15008, 4143]],
        [undefined, [53, 5353]],
      ],
    );
  });

  it("admits everyone to the metrics, or only the selected namespaces, the operator and probes", () => {
    const matchLabels = { a: "b" };
    for (const port of [7401, 7411]) {
      assert.deepEqual(sourcesOf(port, {}), ["anyone"]);
      assert.deepEqual(sourcesOf(port, { networkPolicy: { metricsNamespaceSelector: { matchLabels } } }), [
        { namespaceSelector: { matchLabels } },
        {
          namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "system" } },
          podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } },
        },
        { ipBlock: { cidr: "169.254.7.127/32" } },
        { ipBlock: { cidr: "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128" } },
      ]);
    }
  });

  it("admits every client to the meshes' ports, but not those who may reach only a public port", () => {
    const service = { type: "LoadBalancer" } as const;
    const fields = { gateway: { service }, networkPolicy: { clientNamespaceSelector: { matchLabels: { a: "b" } } } };
    for (const mesh of [15008, 4143]) {
      const sources = sourcesOf(mesh, fields);
      assert.ok(!sources.includes("anyone"));
      for (const source of [7400, 7410, 2379, 8410].flatMap((port) => sourcesOf(port, fields)))
        assert.ok(JSON.stringify(sources).includes(JSON.stringify(source)), JSON.stringify(source));
    }
  });

  it("has the ports of the guide's table, and those of the meshes", () => {
    const guide = readFileSync(new URL("../../../docs/operating/network.md", import.meta.url), "utf8");
    const rows = guide.split("\n").map((line) => line.split("|").map((cell) => cell.trim()));
    const listed = rows.flatMap(([, , to, ports]) => (to === "Operator" ? [] : (ports?.match(/\d+/g) ?? [])));
    const rules = policiesOf({}).flatMap((one) => [...(one.spec?.ingress ?? []), ...(one.spec?.egress ?? [])]);
    const allowed = rules.flatMap(({ ports = [] }) => ports.map(({ port }) => String(port)));
    assert.deepEqual(new Set(allowed), new Set([...listed, "15008", "4143"]));
  });
});

describe("the network policy of backup pods", () => {
  const [s3, directory] = [{ s3: { url: "s3://b" } }, { directory: { claimName: "c", path: "p" } }];
  const egressOf = (spec: Partial<RheaClusterSpec>) => buildBackupNetworkPolicy(CLUSTER, spec).spec?.egress;

  it("allows any address only if they use S3 or may have sidecars", () => {
    const backup = { destination: directory };
    assert.deepEqual(egressOf({ backup }), []);
    assert.deepEqual(egressOf({ restoreFrom: { source: directory } }), []);
    assert.deepEqual(egressOf({ backup: { destination: s3 } }), [{}]);
    assert.deepEqual(egressOf({ backup, restoreFrom: { source: s3 } }), [{}]);
    assert.deepEqual(egressOf({ backup: { ...backup, podTemplate: {} } }), [{}]);
    assert.deepEqual(egressOf({ backup, restoreFrom: { podTemplate: {} } }), [{}]);
  });

  it("has the rules of backupEgress", () => {
    const to = [{ ipBlock: { cidr: "192.0.2.0/24" } }];
    const backup = { destination: s3 };
    assert.deepEqual(egressOf({ backup, networkPolicy: { backupEgress: [] } }), []);
    assert.deepEqual(egressOf({ backup, networkPolicy: { backupEgress: [{ to, ports: [{ port: 443 }] }] } }), [
      { to, ports: [{ protocol: "TCP", port: 443 }] },
    ]);
  });
});
