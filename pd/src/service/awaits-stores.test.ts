import { strict as assert } from "node:assert";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";

describe("a new leader of PD", () => {
  it("awaits its stores until all have reported", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 2, {}, MIB);
    sim.kill(stores[0]!);
    await sim.restartPd();
    await sim.time.advance(5_000);
    assert.equal(sim.leading.awaitsStores(), true);
    await sim.restart(stores[0]!);
    await sim.time.advance(5_000);
    assert.equal(sim.leading.awaitsStores(), false);
  });

  it("stops waiting for a store once that counts as disconnected", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 2, {}, MIB);
    sim.kill(stores[0]!);
    await sim.restartPd();
    await sim.time.advance(21_000);
    assert.equal(sim.leading.awaitsStores(), false);
  });
});
