import { strict as assert } from "node:assert";
import { StepKind } from "@rhea/proto";
import { ScaleSimulation } from "../testing/scale/simulation.js";

const KEEP_MS = 600_000;

describe("a disk that fills", function () {
  this.timeout(60_000);

  it("gives away what is too much, though its store keeps the data for ten minutes @slow", async () => {
    const sim = await ScaleSimulation.create({ stores: 5, regions: 100, seed: 1 });
    const store = sim.liveStores[0]!;
    const [{ moves }, capacity] = [sim, Math.round(sim.bytesOn(store) / 0.85)];
    let keptSize = 0;
    sim.onStep = ({ size }, { kind, peer }) => {
      if (kind !== StepKind.REMOVE_PEER || peer?.storeId !== store.storeId) return;
      keptSize += size;
      sim.time.plan(KEEP_MS, () => (keptSize -= size));
    };
    store.stats = () => ({ capacity, available: Math.max(0, capacity - sim.bytesOn(store) - keptSize), keptSize });
    await sim.time.advance(KEEP_MS + 60_000);
    const used = sim.bytesOn(store) / capacity;
    assert.ok(used <= 0.8 && sim.moves - moves <= 12, `${sim.moves - moves} moves leave it ${used} full`);
  });
});
