import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTER_ID_ANNOTATION, buildVolumeClaim, legacyClusterId } from "../../../specs/index.js";
import { clusterIdOf } from "./cluster-id.js";
import { CLUSTERS, type RheaClusterObject } from "../deps.js";
import { makeFixture, type Fixture } from "../testing/platform-fixture.js";

const idOf = (fixture: Fixture) => fixture.objects().identity.clusterId;
const recreate = (
  fixture: Fixture,
  uid: string,
  more: { annotations?: Record<string, string>; status?: object } = {},
) => {
  const { annotations = {}, status } = more;
  fixture.put(CLUSTERS, {
    metadata: { name: "demo", namespace: "ns", uid, generation: 1, annotations },
    spec: { stores: { replicas: 3 } },
    ...(status === undefined ? {} : { status }),
  });
};
const claimOf = (fixture: Fixture, isOwned: boolean) =>
  buildVolumeClaim(fixture.objects().identity, "store", "demo-store-0", "data", { size: "1Gi" }, isOwned);

describe("the id of a cluster on Kubernetes", () => {
  it("is another one for each cluster of a name, and the same at every reconcile", () => {
    const fixture = makeFixture();
    const first = idOf(fixture);
    assert.ok(Number.isSafeInteger(first) && first > 1);
    assert.equal(idOf(fixture), first);
    recreate(fixture, "cluster-2");
    assert.notEqual(idOf(fixture), first);
  });

  it("is kept with the volumes, unless they go with the cluster", () => {
    const fixture = makeFixture();
    const first = idOf(fixture);
    fixture.put(RESOURCES.persistentVolumeClaims, claimOf(fixture, false));
    recreate(fixture, "cluster-2");
    assert.equal(idOf(fixture), first);
    recreate(fixture, "cluster-1");
    fixture.put(RESOURCES.persistentVolumeClaims, claimOf(fixture, true));
    recreate(fixture, "cluster-2");
    assert.notEqual(idOf(fixture), first);
  });

  it("stays what it was for clusters and volumes of earlier versions", () => {
    const fixture = makeFixture();
    recreate(fixture, "cluster-1", { status: { clusterId: 77 } });
    assert.equal(idOf(fixture), 77);
    recreate(fixture, "cluster-2");
    const { metadata, ...claim } = claimOf(fixture, false);
    fixture.put(RESOURCES.persistentVolumeClaims, { ...claim, metadata: { ...metadata, annotations: {} } });
    assert.equal(idOf(fixture), legacyClusterId("ns", "demo"));
    recreate(fixture, "cluster-3", { annotations: { [CLUSTER_ID_ANNOTATION]: "123" } });
    assert.equal(idOf(fixture), 123, "volumes restored by hand");
  });

  it("is a new one where volumes were restored into another namespace: the original's processes are in their address books", () => {
    const fixture = makeFixture();
    const first = idOf(fixture);
    const { metadata, ...claim } = claimOf(fixture, false);
    const restored = { ...claim, metadata: { ...metadata, namespace: "staging" } };
    const cluster = (uid: string, status?: object) =>
      ({ metadata: { name: "demo", namespace: "staging", uid }, spec: {}, status }) as RheaClusterObject;
    const found = clusterIdOf(cluster("cluster-9", { clusterId: first }), [restored]);
    assert.notEqual(found.clusterId, first);
    assert.deepEqual(found.copyOf, [first]);
    // From then on it is kept like any other, and what is in a volume may still be the original's.
    const identity = { name: "demo", namespace: "staging", uid: "cluster-9", ...found };
    const taken = buildVolumeClaim(identity, "store", "demo-store-0", "data", { size: "1Gi" }, false);
    for (const claims of [[taken], [restored, taken]])
      assert.deepEqual(clusterIdOf(cluster("cluster-10"), claims), found);
  });
});
