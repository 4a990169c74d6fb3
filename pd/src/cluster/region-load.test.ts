import { strict as assert } from "node:assert";
import { sampleDescriptor } from "../testing/samples.js";
import { RegionLoadTable } from "./region-load.js";
import { UNREPORTED } from "./region-map.js";
import type { RegionView } from "./region.js";

const PAST = { quietSinceMs: -1, steadySinceMs: -1, pendingSinceMs: [], splitVersion: 0 };
const REGION = { ...sampleDescriptor(7, [1, 2, 3]), ...UNREPORTED, ...PAST, intervalMs: 5000 };

/** 1,000 reads and 100 writes of 4 KiB a second, for two minutes. */
function heated(): RegionLoadTable {
  const regionLoad = new RegionLoadTable();
  for (let atMs = 5000; atMs <= 120_000; atMs += 5000) note(regionLoad, { reportedAtMs: atMs });
  return regionLoad;
}

function note(regionLoad: RegionLoadTable, report: Partial<RegionView>): void {
  regionLoad.record({ ...REGION, keysRead: 5000, keysWritten: 500, bytesWritten: 500 * 4096, ...report }, 200);
}

describe("the load of a region", () => {
  it("comes to the rates that are reported, and holds between reports", () => {
    const { read, write, isSteady } = heated().of(7, 125_000)!;
    assert.deepEqual([Math.round(read), Math.round(write), isSteady], [1000, 200, true]);
  });

  it("fades without any report, and is forgotten", () => {
    const regionLoad = heated();
    assert.equal(regionLoad.of(7, 135_000)!.isSteady, false);
    assert.ok(regionLoad.of(7, 180_000)!.read < 50);
    regionLoad.prune(200, 200_000);
    assert.equal(regionLoad.of(7, 200_000), undefined);
  });

  it("takes no notice of a new leader's first counts", () => {
    const regionLoad = heated();
    note(regionLoad, { reportedAtMs: 121_000, intervalMs: 0, keysWritten: 1e9 });
    assert.equal(Math.round(regionLoad.of(7, 121_000)!.write), 200);
  });

  it("has to last again after a split or a pause", () => {
    for (const report of [{ version: 4 }, { keysRead: 0, keysWritten: 0, bytesWritten: 0 }]) {
      const regionLoad = heated();
      note(regionLoad, { reportedAtMs: 125_000, ...report });
      assert.equal(regionLoad.of(7, 125_000)!.isSteady, false);
    }
  });
});
