import assert from "node:assert/strict";
import { RESOURCES, type PersistentVolumeClaim } from "../../../kube/index.js";
import { REQUESTED_SIZE_ANNOTATION } from "../../../specs/index.js";
import { minVolumeSizes, resizeOf } from "./claim-size.js";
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
    const kindOf = (given: PersistentVolumeClaim, wanted = "20Gi") => resizeOf(given, wanted, new Map()).kind;
    assert.equal(kindOf(claim("a", "20Ti", "10Gi")), "lower");
    assert.equal(kindOf(claim("a", "20Ti", "10Gi"), "10Gi"), "impossible");
    assert.equal(kindOf(claim("a", "20Ti", "20Ti")), "none");
    assert.equal(kindOf(claim("a", "20Ti", "10Gi", "10Gi")), "none");
  });
});
