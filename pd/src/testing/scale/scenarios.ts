/**
 * Scheduling scenarios for a large simulated cluster. Each derives from the actual state, not PD's view, when it is
 * done and the minimum number of moves.
 */
import { strict as assert } from "node:assert";
import { StepKind } from "@rhea/proto";
import { isVoter } from "../../cluster/index.js";
import { MIB, type VirtualStore } from "../virtual-cluster.js";
import type { VirtualRegion } from "../virtual-region.js";
import { ScaleSimulation, spread, ZONES, type Size } from "./simulation.js";

/** An event of a scenario. `least` is the minimum number of new peers with which any scheduler could reach `isDone`. */
interface Event {
  readonly least: number;
  readonly isDone: () => boolean;
}

type Scenario = readonly ((sim: ScaleSimulation) => Event | Promise<Event>)[];

export interface Outcome {
  readonly moves: number;
  readonly least: number;
  readonly transfers: number;
  /** Virtual time from the events to their last steps, and what was allowed. */
  readonly seconds: number;
  readonly limitSeconds: number;
}

const MAX_RATIO = 1.3;
const LARGEST = 96 * MIB;
const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

/** Whether sizes are within 5 %, or two of the largest regions. */
function isEven(sim: ScaleSimulation, stores = sim.liveStores): boolean {
  const sizes = stores.map((store) => sim.bytesOn(store));
  return spread(sizes) <= Math.max(0.05 * Math.max(...sizes), 2 * LARGEST);
}

/** How many of these regions it takes to make up so many bytes, if the largest are taken. */
function minMovesFor(bytes: number, regions: readonly VirtualRegion[]): number {
  let left = bytes;
  return regions.toSorted((a, b) => b.size - a.size).findIndex(({ size }) => (left -= size) <= 0) + 1;
}

function killStore(sim: ScaleSimulation, stores: readonly VirtualStore[]): Event {
  for (const store of stores) sim.kill(store);
  return { least: sum(stores.map((store) => sim.regionsOn(store).length)), isDone: () => isEven(sim) };
}

async function join(sim: ScaleSimulation): Promise<Event> {
  const old = sim.liveStores.length;
  const total = 3 * sum(sim.ordered.map(({ size }) => size));
  for (const zone of ZONES.slice(0, 3)) await sim.addStore({ zone });
  // The smallest final size of a new store, reached when every old store is larger by the full tolerance of isEven.
  const bytes = Math.min(total / (old / 0.95 + 3), (total - old * 2 * LARGEST) / (old + 3));
  return { least: 3 * minMovesFor(bytes, sim.ordered), isDone: () => isEven(sim) };
}

/**
 * As many neighbouring regions as there are stores get 1,000 writes and 1,000 reads a second each; those before fall
 * silent.
 */
function addHotLoad(sim: ScaleSimulation, share: number): Event {
  const from = Math.floor(sim.ordered.length * share);
  const hot = sim.ordered.slice(from, from + sim.liveStores.length);
  sim.traffic.clear();
  for (const region of hot) sim.traffic.set(region, { read: 1000, write: 1000 });
  // The mean is three hot peers a store, and one more is over the 20 % that PD tolerates.
  const least = sum(sim.peersOf(hot).map((count) => Math.max(0, count - 3)));
  return { least, isDone: () => Math.max(...sim.peersOf(hot)) <= 3 && Math.max(...sim.leadersOf(hot)) <= 2 };
}

/** Disks are three or six times as large as their data. Other files fill three of them to 85, 90 and 95 %. */
function fill(sim: ScaleSimulation): Event {
  const stores = sim.liveStores;
  const needs = stores.map((store, at) => {
    const bytes = sim.bytesOn(store);
    const capacity = bytes * (at % 2 === 0 ? 3 : 6);
    const others = at % 2 === 0 && at < 6 ? Math.floor(capacity * (0.85 + at / 40)) - bytes : 0;
    const held = () => sum([...store.held.keys()].map((regionId) => sim.regions.get(regionId)?.size ?? 0));
    store.disk = () => ({ capacity, available: Math.max(0, capacity - others - held()) });
    const excess = () => others + sim.bytesOn(store) - 0.8 * capacity;
    return { store, excess, least: others === 0 ? 0 : minMovesFor(excess(), sim.regionsOn(store)) };
  });
  const withSpace = needs.filter(({ least }) => least === 0).map(({ store }) => store);
  const isDone = () => needs.every(({ excess }) => excess() <= 0) && isEven(sim, withSpace);
  return { least: sum(needs.map(({ least }) => least)), isDone };
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "a store dies": [(sim) => killStore(sim, sim.liveStores.slice(0, 1))],
  "a zone dies": [
    (sim) =>
      killStore(
        sim,
        sim.liveStores.filter(({ labels }) => labels["zone"] === "a"),
      ),
  ],
  "three stores join": [join],
  "a hot range wanders": [0.1, 0.4, 0.7].map((share) => (sim: ScaleSimulation) => addHotLoad(sim, share)),
  "disks fill": [fill],
};

/** Beside the virtual cluster's own checks of quorums and destroyed peers. */
function requireSafe(sim: ScaleSimulation, region: VirtualRegion, kind: StepKind, storeId: number): void {
  const voters = region.peers.filter(isVoter).length;
  assert.ok(voters >= 3 && sim.zonesOf(region) >= 3, `region ${region.regionId} has its voters in too few zones`);
  if (kind !== StepKind.ADD_LEARNER) return;
  const store = sim.stores.get(storeId);
  const { capacity, available } = store?.disk?.() ?? { capacity: 1, available: 1 };
  assert.ok(store?.isAlive === true && available >= 0.2 * capacity, `store ${storeId} is dead or full, and got a peer`);
}

/**
 * Runs a scenario; PD's leader fails mid-operation after each event. Throws unless scheduling is safe, converges in
 * time with few moves, and then stays idle.
 */
export async function runScenario(name: string, size: Size): Promise<Outcome> {
  const sim = await ScaleSimulation.create(size);
  const [movesBefore, transfersBefore] = [sim.moves, sim.transfers];
  sim.onStep = (region, { kind, peer }) => requireSafe(sim, region, kind, peer?.storeId ?? 0);
  const total = { least: 0, seconds: 0, limitSeconds: 0 };
  for (const happen of SCENARIOS[name] ?? []) {
    const [startMs, moves] = [sim.time.nowMs, sim.moves];
    const { least, isDone } = await happen(sim);
    // Twice `maxDownTimeMs` with a margin, then half the rate that the default limits allow.
    const limitMs = 300_000 + least * 250;
    await sim.time.until("a third of the moves", () => sim.moves - moves >= least / 3, limitMs);
    assert.ok(sim.leading.operations.runningCount > 0);
    await sim.restartPd();
    const firstMs = sim.time.nowMs - startMs;
    // The new leader first has to see that a store is down, or that a load lasts.
    await sim.time.until(
      "a move of the next leader",
      (
        (at) => () =>
          sim.moves > at
      )(sim.moves),
      limitMs - firstMs,
    );
    const secondMs = sim.time.nowMs - startMs;
    const isSettled = () => sim.isHealthy() && isDone() && spread(sim.leadersOf()) <= 1;
    total.seconds += (secondMs + (await sim.untilSettled(name, isSettled, limitMs - secondMs))) / 1000;
    total.least += least;
    total.limitSeconds += limitMs / 1000;
  }
  const outcome = { ...total, moves: sim.moves - movesBefore, transfers: sim.transfers - transfersBefore };
  assert.ok(outcome.moves <= MAX_RATIO * total.least, `${name}: ${outcome.moves} moves, ${total.least} would do`);
  assert.equal(await sim.operationsWhileIdle(), 0, `${name}: operations in ten quiet minutes`);
  return outcome;
}
