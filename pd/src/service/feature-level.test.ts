import assert from "node:assert/strict";
import { FEATURE_LEVEL, PutStoreRequest } from "@rhea/proto";
import { header, overWire } from "../testing/requests.js";
import { VirtualCluster } from "../testing/virtual-cluster.js";
import { putStore } from "./cluster-api.js";

async function register({ leading }: VirtualCluster, featureLevel: number) {
  const storeId = await leading.ids.allocate(1);
  const [name, uuid] = [`s${storeId}`, Buffer.alloc(16, storeId)];
  const store = { storeId, name, address: `${name}:1`, uuid, incarnation: 1, featureLevel };
  return (await putStore(leading, overWire(PutStoreRequest, { header, store }))).featureLevel;
}

describe("a new cluster's feature level", () => {
  for (const level of [FEATURE_LEVEL, FEATURE_LEVEL - 1]) {
    it(`is ${level} as soon as stores of that level have registered, before PD's first tick`, async () => {
      const sim = new VirtualCluster();
      await sim.time.settle();
      assert.deepEqual(await Promise.all([register(sim, level), register(sim, level)]), [level, level]);
      await sim.restartPd();
      assert.equal(sim.leading.featureLevel(), level);
    });
  }
});
