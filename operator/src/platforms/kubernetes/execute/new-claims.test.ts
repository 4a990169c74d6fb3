import assert from "node:assert/strict";
import { RESOURCES } from "../../../kube/index.js";
import { observed, pdStore, record, view } from "../../../plan/testing/plan-fixture.js";
import { buildRheaStore } from "../../../specs/index.js";
import { requestOf } from "./claim-size.js";
import { CLUSTERS, STORES } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { createClaim, discardUnboundClaims } from "./new-claims.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";

const CLAIMS = RESOURCES.persistentVolumeClaims;
const HOUR_MS = 3_600_000;
const at = (ms: number) => new Date(ms).toISOString();

/** Members with 10Gi and 20Gi, where the spec names 50Gi. A repair has waited for an hour. */
function repairing(component: "pd" | "store", usedBytes = 0) {
  const storage = { size: "50Gi" };
  const fixture = makeFixture({ pd: { storage } });
  for (const [ordinal, storage] of ["10Gi", "20Gi"].entries()) {
    const metadata = metadataOf(`data-demo-${component}-${ordinal}`);
    fixture.put(CLAIMS, { metadata, spec: { resources: { requests: { storage } } }, status: { phase: "Bound" } });
  }
  const conditions = [{ type: "Ready", status: "False", lastTransitionTime: at(0) }];
  fixture.edit(CLUSTERS, "demo", { status: { conditions, stores: [{ name: "demo-store-2", state: "Dead" }] } });
  fixture.put(STORES, buildRheaStore(fixture.objects().identity, "demo-store-3", 3));
  fixture.edit(STORES, "demo-store-3", { metadata: { creationTimestamp: at(0) } });
  const reconcilerState = new ReconcilerState("");
  const pds = [record(3, { name: "demo-pd-3", initialised: false })];
  const context = (afterMs: number) => ({
    objects: fixture.objects(),
    writer: fixture.writer,
    reconcilerState,
    observed: observed({ pds, wallMs: HOUR_MS + afterMs, view: view({ stores: [pdStore(2, { usedBytes })] }) }),
  });
  const create = async (afterMs = 0) => {
    const name = `demo-${component}-3`;
    await createClaim(context(afterMs), { component, name }, { volume: "data", storage });
    const metadata = { creationTimestamp: at(HOUR_MS + afterMs) };
    fixture.edit(CLAIMS, `data-${name}`, { metadata, status: { phase: "Pending" } });
    return requestOf(fixture.get(CLAIMS, `data-${name}`)!);
  };
  return { create, discard: async (afterMs: number) => (await discardUnboundClaims(context(afterMs))).names };
}

describe("the claim of a replacement", () => {
  it("of a PD member has the specified size for three minutes", async () => {
    const { create, discard } = repairing("pd");
    assert.equal(await create(), "50Gi");
    assert.deepEqual([await discard(179_000), await discard(180_000)], [[], ["demo-pd-3"]]);
    assert.equal(await create(181_000), "20Gi");
    assert.deepEqual(await discard(HOUR_MS), []);
  });

  it("of a store falls back to the next smaller size, if the dead store's data fits", async () => {
    assert.equal(await repairing("store", 15e9).create(), "20Gi");
    assert.equal(await repairing("store", 30e9).create(), "50Gi");
  });
});
