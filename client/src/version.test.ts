import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeVersion } from "@rhea/common";
import { parseVersion } from "./version.js";

describe("a version", () => {
  it("keeps its cluster and revision", async () => {
    const positive = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
    await fc.assert(
      fc.property(positive, positive, (clusterId, revision) => {
        assert.deepEqual(parseVersion(encodeVersion(clusterId, revision), "v"), { clusterId, revision });
      }),
    );
  });

  it("has only one spelling", () => {
    for (const other of [undefined, 7, "", "7", "v1-0", "v1-01", "V1-1", "v1-1\n", "v1-zzzzzzzzzzz", ["v1-1"]])
      assert.throws(() => parseVersion(other, "put"), { code: "INVALID_ARGUMENT", message: /^put: / });
  });
});
