import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { ReadCut, toBytes } from "@rhea/proto";
import { VirtualStores } from "../testing/virtual-stores.js";

describe("a cut @slow", () => {
  it("leaves no pin on any store if one of them gives no stamp", async () => {
    const stores = await new VirtualStores().begin("m", "t");
    for (const id of [2, 3]) await stores.lead(id, id);
    const pinsAfterCutOf = async (...keys: string[]) => {
      const parts = keys.map((key, at) => {
        const { regionId, descriptor } = stores.replica(at + 1, 1);
        return { storeId: regionId, regionId, version: descriptor.epoch.version, keys: [fromLatin1(key)] };
      });
      const take = () => stores.engine(1).readCuts.take(ReadCut.decode(toBytes(ReadCut, { parts, pin: true })), 0);
      await stores.time.finish(Promise.all([take(), take()]));
      await stores.time.advance(50);
      return [1, 2, 3].map((id) => stores.engine(id).pins.size);
    };
    // Region 3 does not own "o".
    assert.deepEqual(await pinsAfterCutOf("a", "n", "o"), [0, 0, 0]);
    assert.deepEqual(await pinsAfterCutOf("a", "n", "z"), [1, 1, 1]);
  });
});
