import assert from "node:assert/strict";
import { probeTargets } from "./network-probe.js";

const inZones = (...zones: string[]) => zones.map((zone, i) => ({ storeId: i + 1, labels: { zone } }));

describe("the targets of the network probe", () => {
  it("are the next three stores in a ring", () => {
    assert.deepEqual(probeTargets(4, inZones("a", "a", "a", "a", "b")), [5, 1, 2]);
  });

  it("are one store of each other zone, given three zones", () => {
    assert.deepEqual(probeTargets(1, inZones("a", "a", "b", "b", "c")), [3, 5]);
  });
});
