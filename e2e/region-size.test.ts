/** Regions of real processes split for what they hold, not for what was written to them. */
import assert from "node:assert/strict";
import { folderPerTest } from "@rhea/testkit";
import { HandCluster } from "./harness/hand-cluster.js";
import { until } from "./harness/process.js";

describe("the size of a region", function () {
  this.timeout(120_000);
  let cluster: HandCluster;

  beforeEach(async () => {
    cluster = new HandCluster(at(), "a", 1);
    await cluster.start(["pd-0", "store-0"], await cluster.pickAddresses());
    await (
      await cluster.client()
    ).admin.setClusterConfig({ replicas: 1, regionMaxKeys: 1_000, regionMaxBytes: 1 << 20 });
  });
  afterEach(() => cluster.close());
  const at = folderPerTest();

  const entries = (prefix: string, count: number, bytes: number) =>
    Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: Buffer.alloc(bytes) }));
  /** Keys by region, once `isSettled` takes them. */
  const keysWhen = async (isSettled: (keys: readonly number[]) => boolean) => {
    const { admin } = await cluster.client();
    const ask = async () => {
      const keys = (await admin.regions({ withHealth: true })).health.map(({ approximateKeys }) => approximateKeys);
      return isSettled(keys) ? keys : undefined;
    };
    return until("the regions are measured", ask, 40_000);
  };

  it("does not grow by overwrites", async () => {
    await (await cluster.client()).putAll(Array.from({ length: 500 }, () => entries("k", 10, 10)).flat());
    assert.deepEqual(await keysWhen((keys) => keys.length > 1 || keys[0] === 10), [10]);
  });

  it("is not half of its parent's, where the other half has the one large value", async () => {
    await (await cluster.client()).putAll([...entries("a", 700, 100), ...entries("z", 1, 5 << 20)]);
    assert.deepEqual(await keysWhen((keys) => keys.length > 2 || keys.join() === "700,1"), [700, 1]);
  });
});
