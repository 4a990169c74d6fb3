import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import { learnersOf, votersOf } from "../cluster/index.js";
import { header, operationRequest, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { addOperation } from "./operations-api.js";
import { cancelDrain, drainStore, setStoreLabels } from "./stores-api.js";

type Event = "kill" | "restart" | "drain" | "cancel" | "grow" | "break" | "restartPd" | "pin" | "wait";
const EVENTS: readonly Event[] = [
  "kill",
  "restart",
  "drain",
  "cancel",
  "grow",
  "break",
  "restartPd",
  "pin",
  "wait",
  "wait",
];
const STORES = 6;
const REPLICAS = 3;

/** Does one thing that operators and machines do to a cluster, unless it would take a majority away permanently. */
async function disturb(
  sim: VirtualCluster,
  stores: readonly VirtualStore[],
  event: Event,
  pick: number,
): Promise<void> {
  const present = stores.filter((store) => sim.lifecycleOf(store) !== "tombstone");
  const store = present[pick % present.length]!;
  const staying = present.filter((other) => other.isAlive && sim.lifecycleOf(other) === "up");
  switch (event) {
    case "kill":
      if (store.isAlive && present.filter((other) => !other.isAlive).length < 2) sim.kill(store);
      return;
    case "restart":
      if (!store.isAlive) await sim.restart(store);
      return;
    case "drain":
      if (staying.length > REPLICAS + 1) await drainStore(sim.leading, storeRequest(store));
      return;
    case "cancel":
      await cancelDrain(sim.leading, storeRequest(store));
      return;
    case "grow": {
      const region = [...sim.regions.values()][pick % sim.regions.size]!;
      if (sim.regions.size < 40) region.size += 60 * MIB;
      sim.report(region);
      return;
    }
    case "break": {
      const regions = [...sim.regions.values()];
      sim.breakFollower(regions[pick % regions.length]!, pick);
      return;
    }
    case "pin": {
      const { regionId } = [...sim.regions.values()][pick % sim.regions.size]!;
      const request = operationRequest({ kind: "add-learner", regionId, storeId: store.storeId });
      await addOperation(sim.leading, request).catch((error: unknown) =>
        assert.match((error as { code: string }).code, /^(OPERATION_REFUSED|CONF_CHANGE_BUSY|NOT_FOUND)$/),
      );
      return;
    }
    case "restartPd":
      return sim.restartPd();
    case "wait":
      return;
  }
}

/**
 * Every region has its voters, and the learners that are pinned or set, as far as there are stores. All of them work.
 */
function assertWhole(sim: VirtualCluster, learners: number): void {
  const { cluster } = sim.leading;
  const up = cluster.stores.all().filter(({ lifecycle }) => lifecycle === "up").length;
  for (const region of sim.regions.values()) {
    const wanted = Math.min(up - REPLICAS, Math.max(learners, cluster.pins.storesOf(region).length));
    assert.deepEqual([votersOf(region).length, learnersOf(region).length], [REPLICAS, wanted]);
    assert.ok(
      region.peers.every((peer) => sim.works(region, peer)),
      "full health",
    );
  }
}

describe("virtual cluster under disturbance", () => {
  it("never loses a majority, and settles into full health and stops scheduling @slow", async function () {
    this.timeout(60_000);
    const event = fc.tuple(fc.constantFrom(...EVENTS), fc.nat(1000), fc.integer({ min: 10, max: 20_000 }));
    const zones = fc.array(fc.constantFrom("", "a", "b", "c", "d"), { minLength: STORES, maxLength: STORES });
    await fc.assert(
      fc.property(
        fc.array(event, { minLength: 5, maxLength: 25 }),
        fc.nat(2),
        zones,
        async (events, learners, zoneOf) => {
          const { sim, stores } = await VirtualCluster.of(STORES, { maxDownTimeMs: 30_000, learners });
          for (const [i, { storeId }] of stores.entries())
            await setStoreLabels(sim.leading, { header, storeId, labels: { zone: zoneOf[i]! }, origin: "user" });
          await sim.time.advance(3000);
          await sim.presplit(8, 20 * MIB);
          for (const [kind, pick, ms] of events) {
            await disturb(sim, stores, kind, pick);
            await sim.time.advance(ms);
          }
          for (const store of stores) {
            if (!store.isAlive && sim.lifecycleOf(store) !== "tombstone") await sim.restart(store);
          }
          await sim.time.advance(400_000);
          assertWhole(sim, learners);
          assert.equal(sim.leading.cluster.regions.size, sim.regions.size);
          assert.equal(sim.leading.cluster.regions.findHole(), undefined);
          for (const store of stores) {
            const lifecycle = sim.lifecycleOf(store)!;
            assert.match(lifecycle, /^(up|tombstone)$/, `store ${store.storeId}`);
            if (lifecycle === "tombstone") assert.equal(sim.peersOn(store.storeId), 0);
          }
          const before = sim.stepCount;
          await sim.time.advance(120_000);
          assert.equal(sim.stepCount - before, 0, "steps at rest");
        },
      ),
      { numRuns: 12 },
    );
  });
});
