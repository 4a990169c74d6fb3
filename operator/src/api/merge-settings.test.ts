import assert from "node:assert/strict";
import type { MergeSpec } from "@rhea/resources";
import { asFlags, clusterSettings, pdSettings } from "./process-settings.js";
import { resolveCluster } from "./resolve.js";

const desiredWith = (merge: MergeSpec) =>
  resolveCluster({ metadata: { name: "a" }, spec: { stores: { replicas: 3 }, regions: { merge } } }, 1);

describe("regions.merge", () => {
  it("is kept in force on PD, and gives flags only where it is set", () => {
    const flags = (merge: MergeSpec) =>
      asFlags(pdSettings(desiredWith(merge))).filter((flag) => flag.includes("merge"));
    assert.deepEqual(flags({}), []);
    assert.deepEqual(flags({ afterSeconds: 60, limit: 0 }), ["--merge.after-ms=60000", "--merge.limit=0"]);
    const { mergeMaxBytes, mergeMaxKeys } = clusterSettings(desiredWith({ maxBytes: 1, maxKeys: 2 }));
    assert.deepEqual([mergeMaxBytes, mergeMaxKeys], [1, 2]);
  });
});
