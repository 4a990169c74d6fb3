/** A virtual cluster that begins with its regions in place, has traffic, and counts what PD moves. */
import { StepKind } from "@rhea/proto";
import { createRandom, type SimRandom } from "@rhea/testkit";
import { isVoter, type ClusterSettings } from "../../cluster/index.js";
import { MIB, VirtualCluster, type VirtualStore } from "../virtual-cluster.js";
import { firstRegion, type VirtualRegion } from "../virtual-region.js";

export interface Size {
  readonly stores: number;
  readonly regions: number;
  readonly seed: number;
}

export const ZONES = ["a", "b", "c", "d", "e"];
/** Neighbours that begin on the same stores, as splits leave them. */
const RUN = 10;
/** As a store reports a region with traffic. */
const TRAFFIC_MS = 5000;

/** Keys per second. */
interface Traffic {
  readonly read?: number;
  readonly write?: number;
}

export class ScaleSimulation extends VirtualCluster {
  readonly random: SimRandom;
  /** In key order, as they were made. */
  readonly ordered: VirtualRegion[] = [];
  readonly traffic = new Map<VirtualRegion, Traffic>();
  /** Each report is off by up to this share. */
  noise = 0.1;

  constructor(seed: number, settings: Partial<ClusterSettings>) {
    super({ isolationLevel: "zone", maxDownTimeMs: 60_000, ...settings });
    this.random = createRandom(seed);
    this.#reportLater();
  }

  /** Makes stores in five zones, with regions of 48 to 96 MiB that PD has had the time to even out. */
  static async create(size: Size, settings: Partial<ClusterSettings> = {}): Promise<ScaleSimulation> {
    const sim = new ScaleSimulation(size.seed, settings);
    for (let at = 0; at < size.stores; at++) await sim.addStore({ zone: ZONES[at % ZONES.length] ?? "" });
    await sim.#populate(size.regions);
    await sim.restartPd();
    await sim.untilSettled("the start", () => true, 3_600_000);
    return sim;
  }

  get liveStores(): readonly VirtualStore[] {
    return [...this.stores.values()].filter(({ isAlive }) => isAlive);
  }

  /** Peers that were made: each is a copy of a region over the network. */
  get moves(): number {
    return this.executed.get(StepKind.ADD_LEARNER) ?? 0;
  }

  get transfers(): number {
    return this.executed.get(StepKind.TRANSFER_LEADER) ?? 0;
  }

  /** The regions that actually have a peer on a store, regardless of PD's view. */
  regionsOn({ storeId, held }: VirtualStore): VirtualRegion[] {
    const kept = [...held.keys()].flatMap((regionId) => this.regions.get(regionId) ?? []);
    return kept.filter(({ peers }) => peers.some((peer) => peer.storeId === storeId));
  }

  bytesOn(store: VirtualStore): number {
    return this.regionsOn(store).reduce((sum, { size }) => sum + size, 0);
  }

  /** How many of these regions each live store leads. */
  leadersOf(regions: Iterable<VirtualRegion> = this.regions.values()): number[] {
    const counts = new Map(this.liveStores.map(({ storeId }) => [storeId, 0]));
    for (const { peers, leaderPeerId } of regions) {
      const storeId = peers.find(({ peerId }) => peerId === leaderPeerId)?.storeId ?? 0;
      if (counts.has(storeId)) counts.set(storeId, (counts.get(storeId) ?? 0) + 1);
    }
    return [...counts.values()];
  }

  /** How many of these regions each live store has a peer of. */
  peersOf(regions: readonly VirtualRegion[]): number[] {
    const peers = regions.flatMap((region) => region.peers);
    return this.liveStores.map(({ storeId }) => peers.filter((peer) => peer.storeId === storeId).length);
  }

  zonesOf({ peers }: VirtualRegion): number {
    return new Set(peers.filter(isVoter).map(({ storeId }) => this.stores.get(storeId)?.labels["zone"])).size;
  }

  /**
   * Advances the clock until no step was taken for 30 s and `isDone`. Returns the ms up to the last step. Throws after
   * `limitMs`.
   */
  async untilSettled(what: string, isDone: () => boolean, limitMs: number): Promise<number> {
    const startMs = this.time.nowMs;
    for (let steps = this.stepCount, lastMs = startMs; this.time.nowMs - startMs < limitMs + 30_000;) {
      await this.time.advance(5000);
      for (const { received } of this.stores.values()) received.length = 0;
      if (this.stepCount !== steps) [steps, lastMs] = [this.stepCount, this.time.nowMs];
      if (this.time.nowMs - lastMs >= 30_000 && isDone()) return lastMs - startMs;
    }
    throw new Error(
      `${what}: not settled within ${limitMs / 1000} s, after ${this.moves} moves and ${this.transfers} transfers`,
    );
  }

  /** The operations that PD begins in ten minutes. */
  async operationsWhileIdle(): Promise<number> {
    const { operations } = this.leading;
    const started = () => operations.totals().reduce((sum, { count }) => sum + count, operations.runningCount);
    const before = started() - operations.runningCount;
    await this.time.advance(600_000);
    return started() - before;
  }

  async #populate(count: number): Promise<void> {
    const [first] = this.liveStores;
    if (first === undefined) throw new Error("no store");
    const { regionId } = await this.bootstrap(first);
    await this.leading.writeBehind.flush();
    this.regions.delete(regionId);
    first.held.clear();
    // If the store count is a multiple of three, equal sizes would always place replicas on the same groups of three.
    const headStart = this.stores.size % 3 === 0 ? RUN * 72 * MIB : 0;
    const bytes = new Map(this.liveStores.map((store) => [store, headStart && headStart * this.random.fraction()]));
    const keyOf = (at: number) => (at % count === 0 ? "" : `k${String(at).padStart(15, "0")}`);
    let placements: readonly VirtualStore[] = [];
    for (let at = 0; at < count; at++) {
      if (at % RUN === 0) placements = this.#emptiest(bytes);
      const id = await this.leading.ids.allocate(4);
      const peers = placements.map(({ storeId }, index) => ({ peerId: id + 1 + index, storeId, role: 0 as const }));
      const region: VirtualRegion = {
        ...firstRegion(id, id + 1 + (at % 3), 0, Math.floor((48 + 48 * this.random.fraction()) * MIB)),
        startKey: keyOf(at),
        endKey: keyOf(at + 1),
        version: 2,
        keys: 500_000,
        peers,
        caughtUp: new Set(peers.map(({ peerId }) => peerId)),
      };
      for (const [index, store] of placements.entries()) {
        store.held.set(id, new Set([id + 1 + index]));
        bytes.set(store, (bytes.get(store) ?? 0) + region.size);
      }
      this.regions.set(id, region);
      this.ordered.push(region);
    }
    for (const region of this.ordered) this.report(region);
    await this.leading.writeBehind.flush();
  }

  /** The smallest stores of three zones. */
  #emptiest(bytes: ReadonlyMap<VirtualStore, number>): readonly VirtualStore[] {
    const placements: VirtualStore[] = [];
    for (const [store] of [...bytes].sort((a, b) => a[1] - b[1]))
      if (!placements.some(({ labels }) => labels["zone"] === store.labels["zone"])) placements.push(store);
    return placements.slice(0, 3);
  }

  #reportLater(): void {
    this.time.plan(TRAFFIC_MS, () => {
      const keys = (rate = 0) =>
        Math.round(((rate * TRAFFIC_MS) / 1000) * (1 + this.noise * (2 * this.random.fraction() - 1)));
      const intervalEnd = this.time.clock.wallMs();
      const intervalStart = intervalEnd - TRAFFIC_MS;
      for (const [region, { read, write }] of this.traffic)
        this.report(region, { keysRead: keys(read), keysWritten: keys(write), intervalStart, intervalEnd });
      this.#reportLater();
    });
  }
}

export function spread(counts: readonly number[]): number {
  return Math.max(...counts) - Math.min(...counts);
}
