import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { buildSecret, labelsOf } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { retainableSecrets, syncRetention, withRetention } from "./retention.js";
import { makeFixture } from "../testing/platform-fixture.js";

const RETAINED = ["demo-ca", "demo-user-billing"];
const NAMES = [...RETAINED, "demo-client", "demo-store-0-tls"];

describe("the Secrets of the CA and the users", () => {
  it("lose their owner with Retain, even while paused, and get one from a successor with Delete", async () => {
    const api = makeFixture({ mode: "Paused" });
    for (const name of NAMES) api.put(RESOURCES.secrets, buildSecret(api.objects().identity, name, {}));
    const sync = async () => (await syncRetention(api.caches, api.objects(), api.writer)).isChanged;
    const owners = () => NAMES.map((name) => api.get(RESOURCES.secrets, name)?.metadata?.ownerReferences?.[0]?.uid);
    assert.deepEqual([await sync(), await sync()], [true, false]);
    assert.deepEqual(owners(), [undefined, undefined, "cluster-1", "cluster-1"]);
    api.edit(CLUSTERS, "demo", { metadata: { uid: "cluster-2" }, spec: { mode: null, deletionPolicy: "Delete" } });
    assert.deepEqual([await sync(), await sync()], [true, false]);
    assert.deepEqual(owners(), ["cluster-2", "cluster-2", "cluster-1", "cluster-1"]);
  });

  it("are found by a successor, unlike a copy of another cluster's Secret", () => {
    const api = makeFixture();
    const objects = api.objects();
    for (const name of NAMES)
      api.put(RESOURCES.secrets, withRetention(objects, buildSecret(objects.identity, name, {})));
    api.put(RESOURCES.secrets, {
      metadata: { name: "demo-user-x", namespace: "ns", labels: labelsOf({ name: "demo" }) },
    });
    api.edit(CLUSTERS, "demo", { metadata: { uid: "cluster-2" } });
    assert.deepEqual(
      retainableSecrets(api.caches, api.objects()).map(({ metadata }) => metadata?.name),
      RETAINED,
    );
  });
});
