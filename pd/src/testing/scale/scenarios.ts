/** What befalls a large cluster. Each scenario says, from the truth and not from PD's view, when it is over and how few moves could do. */
import { strict as assert } from "node:assert";
import { StepKind } from "@rhea/proto";
import { isVoter } from "../../cluster/index.js";
import { MIB, type VirtualStore } from "../virtual-cluster.js";
import type { VirtualRegion } from "../virtual-region.js";
import { ScaleWorld, spread, ZONES, type Size } from "./simulation.js";

/** One event. `least`: no scheduler reaches `isDone` with fewer new peers. */
interface Event {
  readonly least: number;
  readonly isDone: () => boolean;
}

type Scenario = readonly ((world: ScaleWorld) => Event | Promise<Event>)[];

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
function isEven(world: ScaleWorld, stores = world.liveStores): boolean {
  const sizes = stores.map((store) => world.bytesOn(store));
  return spread(sizes) <= Math.max(0.05 * Math.max(...sizes), 2 * LARGEST);
}

/** How many of these regions it takes to make up so many bytes, if the largest are taken. */
function fewestFor(bytes: number, regions: readonly VirtualRegion[]): number {
  let left = bytes;
  return regions.toSorted((a, b) => b.size - a.size).findIndex(({ size }) => (left -= size) <= 0) + 1;
}

function die(world: ScaleWorld, stores: readonly VirtualStore[]): Event {
  for (const store of stores) world.kill(store);
  return { least: sum(stores.map((store) => world.regionsOn(store).length)), isDone: () => isEven(world) };
}

async function join(world: ScaleWorld): Promise<Event> {
  const old = world.liveStores.length;
  const total = 3 * sum(world.ordered.map(({ size }) => size));
  for (const zone of ZONES.slice(0, 3)) await world.addStore({ zone });
  // The least that a new store may end with: the old ones are all as much larger as isEven allows.
  const bytes = Math.min(total / (old / 0.95 + 3), (total - old * 2 * LARGEST) / (old + 3));
  return { least: 3 * fewestFor(bytes, world.ordered), isDone: () => isEven(world) };
}

/** As many neighbouring regions as there are stores get 1,000 writes and 1,000 reads a second each; those before fall silent. */
function heatUp(world: ScaleWorld, share: number): Event {
  const from = Math.floor(world.ordered.length * share);
  const hot = world.ordered.slice(from, from + world.liveStores.length);
  world.traffic.clear();
  for (const region of hot) world.traffic.set(region, { read: 1000, write: 1000 });
  // The mean is three hot peers a store, and one more is over the 20 % that PD tolerates.
  const least = sum(world.peersOf(hot).map((count) => Math.max(0, count - 3)));
  return { least, isDone: () => Math.max(...world.peersOf(hot)) <= 3 && Math.max(...world.leadersOf(hot)) <= 2 };
}

/** Disks are three or six times as large as their data. Other files fill three of them to 85, 90 and 95 %. */
function fill(world: ScaleWorld): Event {
  const stores = world.liveStores;
  const needs = stores.map((store, at) => {
    const bytes = world.bytesOn(store);
    const capacity = bytes * (at % 2 === 0 ? 3 : 6);
    const others = at % 2 === 0 && at < 6 ? Math.floor(capacity * (0.85 + at / 40)) - bytes : 0;
    const held = () => sum([...store.held.keys()].map((regionId) => world.regions.get(regionId)?.size ?? 0));
    store.disk = () => ({ capacity, available: Math.max(0, capacity - others - held()) });
    const excess = () => others + world.bytesOn(store) - 0.8 * capacity;
    return { store, excess, least: others === 0 ? 0 : fewestFor(excess(), world.regionsOn(store)) };
  });
  const roomy = needs.filter(({ least }) => least === 0).map(({ store }) => store);
  const isDone = () => needs.every(({ excess }) => excess() <= 0) && isEven(world, roomy);
  return { least: sum(needs.map(({ least }) => least)), isDone };
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "a store dies": [(world) => die(world, world.liveStores.slice(0, 1))],
  "a zone dies": [
    (world) =>
      die(
        world,
        world.liveStores.filter(({ labels }) => labels["zone"] === "a"),
      ),
  ],
  "three stores join": [join],
  "a hot range wanders": [0.1, 0.4, 0.7].map((share) => (world: ScaleWorld) => heatUp(world, share)),
  "disks fill": [fill],
};

/** Beside the virtual cluster's own checks of quorums and destroyed peers. */
function requireSafe(world: ScaleWorld, region: VirtualRegion, kind: StepKind, storeId: number): void {
  const voters = region.peers.filter(isVoter).length;
  assert.ok(voters >= 3 && world.zonesOf(region) >= 3, `region ${region.regionId} has its voters in too few zones`);
  if (kind !== StepKind.ADD_LEARNER) return;
  const store = world.stores.get(storeId);
  const { capacity, available } = store?.disk?.() ?? { capacity: 1, available: 1 };
  assert.ok(store?.isAlive === true && available >= 0.2 * capacity, `store ${storeId} is dead or full, and got a peer`);
}

/** Runs a scenario; PD's leader fails in the middle of an operation after each event. Throws unless it is safe, ends in time with few moves, and rests. */
export async function runScenario(name: string, size: Size): Promise<Outcome> {
  const world = await ScaleWorld.create(size);
  const [movesBefore, transfersBefore] = [world.moves, world.transfers];
  world.onStep = (region, { kind, peer }) => requireSafe(world, region, kind, peer?.storeId ?? 0);
  const total = { least: 0, seconds: 0, limitSeconds: 0 };
  for (const happen of SCENARIOS[name] ?? []) {
    const [startMs, moves] = [world.time.nowMs, world.moves];
    const { least, isDone } = await happen(world);
    // Twice the time that a store may be silent and some to spare, then half the pace that the default limits allow.
    const limitMs = 300_000 + least * 250;
    await world.time.until("a third of the moves", () => world.moves - moves >= least / 3, limitMs);
    assert.ok(world.leading.operations.runningCount > 0);
    await world.restartPd();
    const firstMs = world.time.nowMs - startMs;
    // The new leader first has to see that a store is down, or that a load lasts.
    await world.time.until(
      "a move of the next leader",
      (
        (at) => () =>
          world.moves > at
      )(world.moves),
      limitMs - firstMs,
    );
    const secondMs = world.time.nowMs - startMs;
    const isSettled = () => world.isHealthy() && isDone() && spread(world.leadersOf()) <= 1;
    total.seconds += (secondMs + (await world.untilStill(name, isSettled, limitMs - secondMs))) / 1000;
    total.least += least;
    total.limitSeconds += limitMs / 1000;
  }
  const outcome = { ...total, moves: world.moves - movesBefore, transfers: world.transfers - transfersBefore };
  assert.ok(outcome.moves <= MAX_RATIO * total.least, `${name}: ${outcome.moves} moves, ${total.least} would do`);
  assert.equal(await world.operationsAtRest(), 0, `${name}: operations in ten quiet minutes`);
  return outcome;
}
