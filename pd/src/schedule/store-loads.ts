/**
 * The load of each store, in keys per second, as it will be when the running operations are done.
 *
 * Balancing must not undo the moves of hot regions. It may therefore move a region with significant load only if the
 * target ends up no busier than the source was, or than the mean. While hot-region scheduling is off, that rule allows
 * every move. Moves that balance the index memory of keyspaces are exempt.
 */
import type { RegionView } from "../cluster/index.js";
import type { Step } from "../operations/index.js";
import type { ScheduleContext } from "./context.js";
import { KeyspaceLoads } from "./keyspace-loads.js";
import { acceptsLeaders } from "./placement.js";
import { projectedPlacement } from "./projected-placement.js";

/** `lead`: the reads and writes of the regions that a store leads. `write`: the writes of all its peers. */
export type LoadKind = "lead" | "write";

/** Valid for one run of one scheduler, which records its proposed moves in it. */
export class StoreLoads {
  readonly keyspaces: KeyspaceLoads;
  readonly #context: ScheduleContext;
  readonly #loads = { lead: new Map<number, number>(), write: new Map<number, number>() };
  readonly #means = { lead: 0, write: 0 };

  constructor(context: ScheduleContext) {
    this.#context = context;
    this.keyspaces = new KeyspaceLoads(context);
    const { regions, regionLoad, stores, settings } = context.view;
    if (settings.hotReadLimit + settings.hotWriteLimit === 0) return;
    for (const regionId of regionLoad.regionIds()) {
      const region = regions.get(regionId);
      if (region !== undefined) this.#count(region, context.stepsLeft(regionId));
    }
    if (this.#loads.lead.size === 0) return;
    const serving = stores.all().filter((store) => acceptsLeaders(store, context));
    for (const kind of ["lead", "write"] as const)
      for (const { storeId } of serving) this.#means[kind] += this.of(kind, storeId) / serving.length;
  }

  of(kind: LoadKind, storeId: number): number {
    return this.#loads[kind].get(storeId) ?? 0;
  }

  mean(kind: LoadKind): number {
    return this.#means[kind];
  }

  ofRegion(kind: LoadKind, { regionId }: RegionView): number {
    const regionLoad = this.#context.view.regionLoad.of(regionId, this.#context.nowMs);
    return regionLoad === undefined ? 0 : regionLoad.write + (kind === "lead" ? regionLoad.read : 0);
  }

  /**
   * Whether the region has at least half the load of a hot one. The lower threshold keeps a region near the limit from
   * being moved back and forth.
   */
  isWarm(kind: LoadKind, region: RegionView): boolean {
    return this.#means[kind] > 0 && this.ofRegion(kind, region) >= this.#context.view.settings.hotRegionLoad / 2;
  }

  /**
   * Whether a move for another reason than load leaves the target no busier than the source was, or than the mean, and
   * keeps keyspaces balanced.
   */
  allows(kind: LoadKind, region: RegionView, fromId: number, toId: number): boolean {
    return this.keyspaces.allows(kind, region, fromId, toId) && this.#allowsLoad(kind, region, fromId, toId);
  }

  #allowsLoad(kind: LoadKind, region: RegionView, fromId: number, toId: number): boolean {
    if (!this.isWarm(kind, region)) return true;
    return this.of(kind, toId) + this.ofRegion(kind, region) <= Math.max(this.of(kind, fromId), this.#means[kind]);
  }

  /**
   * As {@link StoreLoads.allows}, for a peer. A warm leader's peer stays, because its next leader would not be chosen
   * by load.
   */
  allowsPeer(region: RegionView, fromId: number, toId: number): boolean {
    return this.keyspaces.allows("write", region, fromId, toId) && this.allowsLowSpaceMove(region, fromId, toId);
  }

  /**
   * As {@link StoreLoads.allowsPeer}, for a peer on a filling disk, which matters more than the balance of keyspaces.
   */
  allowsLowSpaceMove(region: RegionView, fromId: number, toId: number): boolean {
    if (region.leaderStoreId === fromId && this.isWarm("lead", region)) return false;
    return this.keyspaces.fits(region, toId) && this.#allowsLoad("write", region, fromId, toId);
  }

  recordMove(kind: LoadKind, region: RegionView, fromId: number, toId: number): void {
    this.keyspaces.recordMove(kind, region, fromId, toId);
    const load = this.ofRegion(kind, region);
    this.#add(kind, fromId, -load);
    this.#add(kind, toId, load);
  }

  #count(region: RegionView, steps: readonly Step[]): void {
    const { leaderId, storeIds } = projectedPlacement(region, steps);
    this.#add("lead", leaderId, this.ofRegion("lead", region));
    const write = this.ofRegion("write", region);
    for (const storeId of storeIds) this.#add("write", storeId, write);
  }

  #add(kind: LoadKind, storeId: number, load: number): void {
    this.#loads[kind].set(storeId, this.of(kind, storeId) + load);
  }
}
