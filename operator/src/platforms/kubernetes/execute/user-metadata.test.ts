import assert from "node:assert/strict";
import { RESOURCES, type KubeObject } from "../../../kube/index.js";
import { record } from "../../../plan/testing/plan-fixture.js";
import { buildSecret, buildStorePod, buildVolumeClaim } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { withRetention } from "./retention.js";
import { syncCommonMetadata } from "./sync-common-metadata.js";
import { syncMembers } from "./sync-members.js";
import { syncObjects, syncServices } from "./sync-objects.js";
import { makeFixture, metadataOf, type Fixture } from "../testing/platform-fixture.js";

const CLAIMS = RESOURCES.persistentVolumeClaims;
const CLAIM = "data-demo-store-0";
const metadata = { labels: { team: "a" }, annotations: { note: "b" } };

/** Changes the spec, and checks that the objects settle. */
async function change(fixture: Fixture, spec: object): Promise<void> {
  const { caches, writer, writes } = fixture;
  const observed = { pds: [], stores: [record(0)], nextOrdinal: 1, nextPdOrdinal: 0, view: undefined, wallMs: 0 };
  fixture.edit(CLUSTERS, "demo", { spec });
  for (let round = 0; round < 3; round++) {
    writes.splice(0);
    await syncServices(caches, fixture.objects(), observed, writer);
    await syncObjects(
      caches,
      fixture.objects(),
      { disruptions: { storesMinAvailable: 2, pdMinAvailable: 2, hasLastCopy: { pd: false, store: false } } },
      writer,
    );
    await syncMembers(caches, fixture.objects(), observed, writer);
    await syncCommonMetadata(caches, fixture.objects(), writer);
  }
  assert.deepEqual(writes, []);
}

describe("spec.commonMetadata", () => {
  /** Creates the objects that `change` only updates. */
  function setUp(spec: Parameters<typeof makeFixture>[0]): Fixture {
    const fixture = makeFixture({ etcd: { enabled: true }, ...spec });
    const objects = fixture.objects();
    const { identity: cluster, desired, podSettings } = objects;
    const name = "demo-store-0";
    fixture.put(CLAIMS, buildVolumeClaim(cluster, "store", name, "data", desired.storeStorage, false));
    fixture.put(
      RESOURCES.pods,
      buildStorePod({ cluster, desired, name, image: "rhea:1", podSettings: podSettings.store }),
    );
    for (const secret of ["demo-ca", `${name}-tls`])
      fixture.put(RESOURCES.secrets, withRetention(objects, buildSecret(cluster, secret, {})));
    return fixture;
  }

  function ownedObjects({ caches: { rheaclusters: _clusters, ...caches } }: Fixture): KubeObject[] {
    return Object.values(caches).flatMap(({ store }): KubeObject[] => [...store.values()]);
  }

  function assertEverywhere(fixture: Fixture, team?: string, note?: string): void {
    for (const { metadata: { name, labels, annotations } = {} } of ownedObjects(fixture))
      assert.deepEqual([labels?.["team"], annotations?.["note"]], [team, note], name);
  }

  it("is on every object from its creation, and follows the spec", async () => {
    const fixture = setUp({ commonMetadata: metadata });
    assertEverywhere(fixture, "a", "b");
    await change(fixture, {});
    assert.equal(new Set(ownedObjects(fixture).map(({ kind }) => kind)).size, 7);
    assertEverywhere(fixture, "a", "b");
    await change(fixture, { commonMetadata: { labels: { team: "c" }, annotations: null } });
    assertEverywhere(fixture, "c");
    await change(fixture, { commonMetadata: null });
    assertEverywhere(fixture);
  });

  it("neither overrides nor removes the metadata of a template, a claim or a Service", async () => {
    const own = { metadata: { labels: { team: "own" } } };
    const fixture = setUp({
      commonMetadata: metadata,
      stores: { replicas: 3, podTemplate: own, storage: own, service: own },
    });
    for (const spec of [{}, { commonMetadata: null }]) {
      await change(fixture, spec);
      const kept = ownedObjects(fixture).filter((each) => each.metadata?.labels?.["team"] === "own");
      assert.deepEqual(
        kept.map(({ kind }) => kind),
        ["Pod", "PersistentVolumeClaim", "Service"],
      );
    }
  });

  it("cannot expose claims or the CA to pruning", async () => {
    const key = "argocd.argoproj.io/sync-options";
    const fixture = setUp({ commonMetadata: { annotations: { [key]: "ServerSideApply=true" } } });
    for (const spec of [{}, { commonMetadata: null }]) {
      await change(fixture, spec);
      for (const retained of [fixture.get(CLAIMS, CLAIM), fixture.get(RESOURCES.secrets, "demo-ca")])
        assert.equal(retained?.metadata?.annotations?.[key], "Prune=false,Delete=false");
    }
  });
});

describe("metadata of claims", () => {
  it("protects new and existing claims from Argo CD and Flux", async () => {
    const fixture = makeFixture();
    fixture.put(CLAIMS, { metadata: metadataOf(CLAIM) });
    await change(fixture, {});
    const built = buildVolumeClaim(fixture.objects().identity, "pd", "demo-pd-0", "data", { size: "1Gi" }, false);
    for (const claim of [built, fixture.get(CLAIMS, CLAIM)]) {
      const annotations = claim?.metadata?.annotations ?? {};
      assert.equal(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
      assert.equal(annotations["argocd.argoproj.io/compare-options"], "IgnoreExtraneous");
      assert.equal(annotations["kustomize.toolkit.fluxcd.io/prune"], "disabled");
    }
  });

  it("follows the spec, and keeps what others have added", async () => {
    const fixture = makeFixture();
    const now = () => ({ ...fixture.get(CLAIMS, CLAIM)?.metadata, resourceVersion: "" });
    fixture.put(CLAIMS, { metadata: metadataOf(CLAIM, { annotations: { foreign: "c" } }) });
    await change(fixture, {});
    const before = now();
    const annotations = { "argocd.argoproj.io/sync-options": "Prune=confirm" };
    await change(fixture, { stores: { storage: { metadata: { ...metadata, annotations } } } });
    assert.equal(now().labels?.["team"], "a");
    assert.equal(now().annotations?.["argocd.argoproj.io/sync-options"], "Prune=confirm");
    await change(fixture, { stores: { storage: null } });
    assert.deepEqual(now(), before);
  });
});

describe("Services", () => {
  it("use every IP family, and gain and lose the user's metadata", async () => {
    const fixture = makeFixture({ etcd: { enabled: true } });
    for (const [field, name] of Object.entries({ pd: "demo-pd", stores: "demo-stores", etcd: "demo-etcd" })) {
      const added = () => {
        const { labels, annotations } = fixture.get(RESOURCES.services, name)?.metadata ?? {};
        return [labels?.["team"], annotations?.["note"]];
      };
      await change(fixture, { [field]: { service: { metadata } } });
      assert.equal(fixture.get(RESOURCES.services, name)?.spec?.ipFamilyPolicy, "PreferDualStack");
      assert.deepEqual(added(), ["a", "b"]);
      await change(fixture, { [field]: { service: null } });
      assert.deepEqual(added(), [undefined, undefined]);
    }
  });

  it("admit outside clients to a load balancer unless a selector restricts clients", async () => {
    const fixture = makeFixture({ etcd: { enabled: true } });
    const sources = () => fixture.get(RESOURCES.networkPolicies, "demo")?.spec?.ingress?.at(-1)?.from;
    await change(fixture, {});
    await change(fixture, { etcd: { service: { type: "LoadBalancer" } } });
    assert.equal(fixture.get(RESOURCES.services, "demo-etcd")?.spec?.type, "LoadBalancer");
    assert.equal(sources(), undefined);
    const namespaceSelector = { matchLabels: { a: "b" } };
    await change(fixture, { etcd: { clientNamespaceSelector: namespaceSelector } });
    const podSelector = { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } };
    const operator = { namespaceSelector: {}, podSelector };
    assert.deepEqual(sources(), [{ namespaceSelector }, operator]);
    await change(fixture, { etcd: { service: null, clientNamespaceSelector: null } });
    assert.deepEqual(sources(), [{ namespaceSelector: {} }]);
  });
});
