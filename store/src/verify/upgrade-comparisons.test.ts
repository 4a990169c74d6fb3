import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import type { Comparison } from "./compare-region.js";
import { UpgradeComparisons, requireUpgradeComparisons } from "./upgrade-comparisons.js";

const MINUTE_MS = 60_000;

const region = (regionId: number, start: string, end: string, isLeader = true, peers = [1, 2, 3]) => ({
  regionId,
  isLeader,
  descriptor: { start, end, peers },
});

describe("comparing replicas after an upgrade", () => {
  function upgradedStore(regions: ReturnType<typeof region>[]) {
    const time = new VirtualTime();
    const rows = new Map<string, Buffer | undefined>();
    const overlay = {
      get: (key: string) => rows.get(key),
      put: (key: string, value: Buffer | undefined) => void rows.set(key, value),
      scheduleFlush: () => undefined,
    };
    const store = { hasSilentReplica: false, compared: [] as number[], time, start };
    function start(): UpgradeComparisons {
      const comparisons = new UpgradeComparisons({
        env: { clock: time.clock, scheduler: time.scheduler, logger: silentLogger },
        overlay,
        regions: () => regions,
        isBusy: () => false,
        compare: async (id) => {
          store.compared.push(id);
          const replicas = [{ state: store.hasSilentReplica ? "silent" : "equal" }];
          const position = regions.find(({ regionId }) => regionId === id);
          return { verdict: "equal", replicas, position } as unknown as Comparison;
        },
      });
      comparisons.start();
      return comparisons;
    }
    requireUpgradeComparisons(overlay);
    return store;
  }

  it("compares each range that it leads or comes to lead, once", async () => {
    const regions = [
      region(1, "", "g"),
      region(2, "g", "m", false),
      region(3, "m", "t", true, [1]),
      region(4, "t", ""),
    ];
    const store = upgradedStore(regions);
    store.start();
    await store.time.advance(MINUTE_MS);
    assert.deepEqual(store.compared, [1, 4]);
    regions.splice(0, 2, region(1, "", "c"), region(5, "c", "g"), region(2, "g", "m"));
    await store.time.advance(MINUTE_MS);
    assert.deepEqual(store.compared, [1, 4, 2]);
  });

  it("tries again, less and less often, until all replicas have answered", async () => {
    const store = upgradedStore([region(1, "", "")]);
    store.hasSilentReplica = true;
    store.start();
    await store.time.advance(120 * MINUTE_MS);
    const attempts = store.compared.length;
    assert.ok(attempts > 5 && attempts < 25, `${attempts} attempts`);
    store.hasSilentReplica = false;
    await store.time.advance(60 * MINUTE_MS);
    assert.equal(store.compared.length, attempts + 1);
  });

  it("begins again after a restart, unless it had ended", async () => {
    const store = upgradedStore([region(1, "", "")]);
    for (const minutes of [1, 61, 1]) {
      const comparisons = store.start();
      await store.time.advance(minutes * MINUTE_MS);
      comparisons.close();
    }
    assert.deepEqual(store.compared, [1, 1]);
  });
});
