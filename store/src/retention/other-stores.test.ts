import assert from "node:assert/strict";
import { PeerRole } from "@rhea/proto";
import type { RegionDescriptor } from "../format/descriptor.js";
import { storesThatHold } from "../testing/fake-stores.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { OtherStores } from "./other-stores.js";

describe("the other stores of a cluster", () => {
  it("answer for themselves only: one that took over the address of a dead one is not two", async () => {
    const peers = [2, 3, 4].map((storeId) => ({ peerId: storeId * 10, storeId, role: PeerRole.VOTER }));
    const region: RegionDescriptor = { regionId: 10, start: "", end: "", epoch: { confVer: 3, version: 1 }, peers };
    const others = new OtherStores({
      env: createVirtualEnv({ net: storesThatHold(new Map([[3, [region]]])) }),
      clusterId: 1,
      storeId: 1,
      resolveStore: (storeId) => `store-${storeId === 2 ? 3 : storeId}:1`,
    });
    const holdings = await others.queryRegions(region, [2, 3, 4]);
    assert.deepEqual([...holdings.keys()], [3]);
  });
});
