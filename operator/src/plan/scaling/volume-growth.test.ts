import assert from "node:assert/strict";
import type { DesiredCluster } from "../../api/index.js";
import type { Expansion, Observed, PdStore } from "../observed.js";
import { plan } from "../plan.js";
import { NOW, actionsOf, blockedOf, observed, pdStore, record, region, view, wanted } from "../testing/plan-fixture.js";

const GIB = 2 ** 30;
const reserveBytes = GIB / 4;
const AUTOSCALE = {
  minReplicas: 3,
  maxReplicas: 6,
  targetRegionsPerStore: 100,
  targetDiskPercent: 70,
  maxStep: 1,
  scaleOutDelayMs: 0,
  scaleInDelayMs: 0,
  cooldownMs: 0,
  mode: "Auto",
} as const;

interface Given {
  readonly count?: number;
  readonly sizeGib?: number;
  readonly expansion?: Expansion;
  readonly reported?: Partial<PdStore>;
}

/** Stores that each hold `usedGib` on a filesystem of their own. Only the first has `expansion`. */
function filled(usedGib: number, { count = 3, sizeGib = 10, expansion, reported }: Given = {}): Observed {
  const ordinals = Array.from({ length: count }, (_, ordinal) => ordinal);
  const [capacityBytes, usedBytes] = [sizeGib * GIB, usedGib * GIB];
  const volumeOf = (state: Expansion = { kind: "possible" }) => {
    const isRequested = state.kind === "pending" || state.kind === "failed";
    return { capacityBytes, requestedBytes: (isRequested ? 2 : 1) * capacityBytes, expansion: state };
  };
  const space = { totalBytes: capacityBytes, freeBytes: capacityBytes - usedBytes, reserveBytes };
  return observed({
    schedulableHosts: [],
    nextOrdinal: count,
    stores: ordinals.map((at) => record(at, { volume: volumeOf(at === 0 ? expansion : undefined) })),
    view: view({
      stores: ordinals.map((at) => pdStore(at, { usedBytes, space, ...reported })),
      regions: [region(5, [0, 1, 2], { sizeBytes: (usedBytes * count) / 3 })],
    }),
  });
}

const upTo = (maxSize: string, more: Partial<DesiredCluster> = {}) =>
  wanted({ storeStorage: { size: "1Gi", maxSize }, ...more });
const sizeOf = (seen: Observed, desired = upTo("100Gi")) =>
  actionsOf(seen, desired).map((action) => /demo-store-0 to (\w+)/.exec(action)?.[1])[0];

describe("a volume that fills", () => {
  it("doubles at 70 % of its usable space, and leaves the cluster Ready", () => {
    assert.deepEqual([sizeOf(filled(6.8)), sizeOf(filled(6.9))], [undefined, "20Gi"]);
    assert.equal(plan(filled(6.9), upTo("100Gi"), NOW).status.conditions[0]?.status, "True");
  });

  it("ends at maxSize, with no small last step, and keeps its size without one", () => {
    const sizes = ["25Gi", "24Gi", "15G", "10Gi"].map((maxSize) => sizeOf(filled(8), upTo(maxSize)));
    assert.deepEqual([...sizes, sizeOf(filled(8), wanted())], ["20Gi", "24Gi", "15G", undefined, undefined]);
  });

  it("does not grow for a stale report, retained replicas, others' files or a mistyped reserve", () => {
    for (const [usedGib, reported] of [
      [4, { space: { totalBytes: 5 * GIB, freeBytes: GIB, reserveBytes } }],
      [8, { keptBytes: 4 * GIB }],
      [1, { space: { totalBytes: 500 * GIB, freeBytes: 20 * GIB, reserveBytes } }],
      [1, { space: { totalBytes: 10 * GIB, freeBytes: 9 * GIB, reserveBytes: 256 * GIB } }],
    ] as const)
      assert.equal(sizeOf(filled(usedGib, { reported })), undefined, JSON.stringify(reported));
  });

  it("calls for a higher maxSize once it is full at that size", () => {
    const seen = filled(9.9, { reported: { isLowOnSpace: true } });
    const regions = [region(5, [0, 1, 2], { isDiskFull: true })];
    const full = { ...seen, view: view({ ...seen.view, regions }) };
    assert.match(blockedOf(full, upTo("10Gi")), /only reads and deletes.*raise stores.storage.maxSize/);
  });

  for (const sizeGib of [0.4, 1, 10, 1_000]) {
    it(`of ${sizeGib}Gi is reported before writes are refused, unless it can grow`, () => {
      const nearlyFull = filled(0.92 * (sizeGib - 0.25), { sizeGib });
      assert.match(blockedOf(nearlyFull), /demo-store-0: its volume is nearly full.*raise stores.storage.size/);
      assert.equal(blockedOf(nearlyFull, upTo("9Ti")) + blockedOf(filled(0.1 * sizeGib, { sizeGib })), "");
    });
  }
});

describe("growth and the autoscaler", () => {
  const storesFor = (seen: Observed, maxSize = "100Gi") =>
    plan(seen, upTo(maxSize, { autoscale: AUTOSCALE }), NOW).autoscale?.wanted;

  it("add no store while the volumes can grow, and one when they cannot hold the data at maxSize", () => {
    const pending = { kind: "pending", sinceMs: NOW - 1_000, awaitsRestart: false } as const;
    assert.deepEqual([storesFor(filled(8)), storesFor(filled(8, { expansion: pending }))], [3, 3]);
    assert.deepEqual([storesFor(filled(8), "10Gi"), storesFor(filled(8), "11Gi")], [4, 4]);
  });

  it("remove no store in the hope of growth", () => {
    assert.deepEqual([storesFor(filled(5, { count: 4 })), storesFor(filled(3, { count: 4 }))], [4, 3]);
  });

  for (const [expansion, cause] of [
    [{ kind: "failed", why: "out of capacity" }, /is not expanded to 20Gi: out of capacity/],
    [{ kind: "refused", why: "exceeded quota", atMs: NOW }, /is not expanded to 20Gi: exceeded quota/],
    [{ kind: "unsupported", why: "not allowed" }, /is not expanded to 20Gi: not allowed/],
    [{ kind: "pending", sinceMs: NOW - 600_000, awaitsRestart: true }, /restart the store/],
  ] as const) {
    it(`report an expansion that is ${expansion.kind}, and add a store instead`, () => {
      const seen = filled(8, { expansion });
      assert.match(blockedOf(seen, upTo("100Gi")), cause);
      assert.deepEqual([sizeOf(seen), storesFor(seen)], [undefined, 4]);
    });
  }

  it("repeat a refused request after a minute", () => {
    assert.equal(sizeOf(filled(8, { expansion: { kind: "refused", why: "quota", atMs: NOW - 60_000 } })), "20Gi");
  });
});
