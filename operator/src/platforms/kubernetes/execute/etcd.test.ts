import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { record } from "../../../plan/testing/plan-fixture.js";
import { buildStorePod, describeDifference } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { desiredLeaves } from "../certificates/leaf-certificates.js";
import { syncObjects } from "./sync-objects.js";
import { makeFixture } from "../testing/platform-fixture.js";

describe("spec.etcd", () => {
  it("carries keyspaces' ports and names to the pods, Service, policy and certificates", async () => {
    const etcd = {
      enabled: true,
      keyspacePorts: [{ keyspace: "a", port: 2400 }],
      serverNames: [{ keyspace: "b", host: "b.example" }],
      keyspaceDomain: "etcd.example",
    };
    const fixture = makeFixture({ etcd });
    const objects = fixture.objects();
    const { identity: cluster, desired, podSettings } = objects;
    await syncObjects(
      fixture.caches,
      objects,
      { disruptions: { storesMinAvailable: 2, pdMinAvailable: 2, hasLastCopy: { pd: false, store: false } } },
      fixture.writer,
    );
    const store = buildStorePod({ cluster, desired, name: "demo-store-0", image: "i", podSettings: podSettings.store })
      .spec?.containers[0];
    assert.ok(store);
    assert.deepEqual(store.args?.filter((flag) => flag.includes("etcd")).slice(1), [
      "--etcd.keyspace-ports=a=2400",
      "--etcd.server-names=b=b.example",
      "--etcd.keyspace-domain=etcd.example",
    ]);
    const { port, targetPort } = fixture.get(RESOURCES.services, "demo-etcd")?.spec?.ports?.[1] ?? {};
    assert.deepEqual([port, store.ports?.find(({ name }) => name === targetPort)?.containerPort], [2400, 2400]);
    assert.deepEqual(
      fixture
        .get(RESOURCES.networkPolicies, "demo")
        ?.spec?.ingress?.at(-1)
        ?.ports?.map((one) => one.port),
      [2379, 2400, 15008, 4143],
    );
    const seen = { pds: [], stores: [record(0)], nextOrdinal: 1, nextPdOrdinal: 0, view: undefined, wallMs: 0 };
    assert.deepEqual(desiredLeaves(objects, seen, [], () => false)[0]?.dnsNames.slice(-2), [
      "b.example",
      "*.etcd.example",
    ]);
    const without = makeFixture({ etcd: { enabled: true } }).objects().podSettings.store;
    assert.match(describeDifference(podSettings.store, "i", without) ?? "", /etcd.keyspacePorts a=2400 -> default/);
  });

  it("brings the flag, the names, the Service and the policy's port, and takes them away again", async () => {
    const fixture = makeFixture({ networkPolicy: { clientNamespaceSelector: { matchLabels: { a: "b" } } } });
    const turn = async (enabled: boolean) => {
      fixture.edit(CLUSTERS, "demo", { spec: { etcd: { enabled, dnsNames: ["etcd.example"] } } });
      const objects = fixture.objects();
      const { identity: cluster, desired, podSettings } = objects;
      await syncObjects(
        fixture.caches,
        objects,
        { disruptions: { storesMinAvailable: 2, pdMinAvailable: 2, hasLastCopy: { pd: false, store: false } } },
        fixture.writer,
      );
      const [store] =
        buildStorePod({ cluster, desired, name: "demo-store-0", image: "i", podSettings: podSettings.store }).spec
          ?.containers ?? [];
      const seen = { pds: [], stores: [record(0)], nextOrdinal: 1, nextPdOrdinal: 0, view: undefined, wallMs: 0 };
      const target = fixture.get(RESOURCES.services, "demo-etcd")?.spec?.ports?.[0]?.targetPort;
      const rules = fixture.get(RESOURCES.networkPolicies, "demo")?.spec?.ingress;
      const parts = [
        store?.args?.filter((flag) => flag.includes("etcd")),
        store?.ports?.filter(({ name }) => name === target).map(({ containerPort }) => containerPort),
        desiredLeaves(objects, seen, [], () => false).flatMap(({ dnsNames }) =>
          dnsNames.filter((name) => name.includes("etcd")),
        ),
        rules?.filter(({ ports }) => ports?.[0]?.port === 2379).flatMap(({ from }) => from),
      ];
      return { parts, target, podSettings };
    };
    const on = await turn(true);
    assert.deepEqual(on.parts, [
      ["--etcd.address=0.0.0.0:2379"],
      [2379],
      ["demo-etcd.ns.svc", "demo-etcd.ns.svc.cluster.local", "etcd.example"],
      [
        { namespaceSelector: { matchLabels: { a: "b" } } },
        { namespaceSelector: {}, podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } } },
      ],
    ]);
    const off = await turn(false);
    assert.deepEqual([off.parts.flat(), off.target, off.podSettings.pd], [[], undefined, on.podSettings.pd]);
    assert.equal(describeDifference(off.podSettings.store, "i", on.podSettings.store), "etcd.enabled default -> true");
    assert.equal(describeDifference(on.podSettings.store, "i", off.podSettings.store), "etcd.enabled true -> default");
  });
});
