import { strict as assert } from "node:assert";
import { StepKind } from "@rhea/proto";
import { ScaleWorld } from "../testing/scale/simulation.js";

const KEEP_MS = 600_000;

describe("a disk that fills", function () {
  this.timeout(60_000);

  it("gives away what is too much, though its store keeps the data for ten minutes", async () => {
    const world = await ScaleWorld.create({ stores: 5, regions: 100, seed: 1 });
    const store = world.liveStores[0]!;
    const [{ moves }, capacity] = [world, Math.round(world.bytesOn(store) / 0.85)];
    let keptSize = 0;
    world.onStep = ({ size }, { kind, peer }) => {
      if (kind !== StepKind.REMOVE_PEER || peer?.storeId !== store.storeId) return;
      keptSize += size;
      world.time.plan(KEEP_MS, () => (keptSize -= size));
    };
    store.stats = () => ({ capacity, available: Math.max(0, capacity - world.bytesOn(store) - keptSize), keptSize });
    await world.time.advance(KEEP_MS + 60_000);
    const used = world.bytesOn(store) / capacity;
    assert.ok(used <= 0.8 && world.moves - moves <= 12, `${world.moves - moves} moves leave it ${used} full`);
  });
});
