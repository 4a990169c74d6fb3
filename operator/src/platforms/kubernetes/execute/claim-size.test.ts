import assert from "node:assert/strict";
import { RESOURCES, type PersistentVolumeClaim } from "../../../kube/index.js";
import { REQUESTED_SIZE_ANNOTATION } from "../../../specs/index.js";
import { minVolumeSizes, resizeOf } from "./claim-size.js";
import { expandVolume } from "./expand-volume.js";
import { ReconcilerState } from "../reconciler-state.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";

function claim(name: string, request: string, capacity: string, byOperator = request): PersistentVolumeClaim {
  return {
    metadata: metadataOf(name, { annotations: { [REQUESTED_SIZE_ANNOTATION]: byOperator } }),
    spec: { resources: { requests: { storage: request } } },
    status: { phase: "Bound", capacity: { storage: capacity } },
  };
}

describe("sizes of claims", () => {
  it("bound the spec by what every claim has been granted", () => {
    const fixture = makeFixture();
    const claims = [
      claim("data-demo-store-0", "60Gi", "60Gi"),
      claim("data-demo-store-1", "60Gi", "10Gi"),
      claim("data-demo-pd-0", "1Gi", "50Gi"),
    ];
    for (const each of claims) fixture.put(RESOURCES.persistentVolumeClaims, each);
    assert.deepEqual(minVolumeSizes(fixture.objects()), { pd: "1Gi", data: "10Gi", log: "0" });
  });

  it("are lowered only where the operator's own expansion is unfinished", () => {
    const kindOf = (given: PersistentVolumeClaim, size = "20Gi") => resizeOf(given, { size }, new Map()).kind;
    assert.equal(kindOf(claim("a", "20Ti", "10Gi")), "lower");
    assert.equal(kindOf(claim("a", "20Ti", "10Gi"), "10Gi"), "impossible");
    assert.equal(kindOf(claim("a", "20Ti", "20Ti")), "none");
    assert.equal(kindOf(claim("a", "20Ti", "10Gi", "10Gi")), "none");
  });

  it("follow a lower maxSize while the expansion of a filling volume is unfinished", async () => {
    const fixture = makeFixture();
    fixture.put(RESOURCES.persistentVolumeClaims, claim("data-demo-store-0", "10Gi", "10Gi"));
    const context = { ...fixture, objects: fixture.objects(), reconcilerState: new ReconcilerState("") };
    const times = { nowMs: 0, wallMs: 0, since: () => undefined };
    await expandVolume({ ...context, times }, { name: "demo-store-0", size: "20Gi" });
    const grown = fixture.get(RESOURCES.persistentVolumeClaims, "data-demo-store-0")!;
    const resize = (maxSize: string) => JSON.stringify(resizeOf(grown, { size: "10Gi", maxSize }, new Map()));
    assert.match(resize("80Gi"), /"none"/);
    assert.match(resize("15Gi"), /"lower".*"storage":"15Gi"/);
    assert.match(resize("10Gi"), /set a maxSize above 10Gi/);
  });
});
