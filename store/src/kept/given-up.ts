/**
 * All that happens to data when a peer of this store ends: whether it may end at all, what is kept of it, and when that is cleared. The engine calls it;
 * docs/internals/data-safety.md lists every way in which a store gives up data.
 */
import type { Epoch, KeyRange, RegionDescriptor } from "../format/descriptor.js";
import type { Hearsay } from "./idle-peer.js";
import { KeptData, type KeptDataOptions } from "./kept-data.js";
import { OtherStores, type OtherStoresOptions } from "./other-stores.js";
import { PendingClears } from "./pending-clears.js";
import { isHeldBySuccessors, removalOf, type Holdings } from "./proof.js";
import { RemovalInquiries, type DoubtfulPeer } from "./removal-inquiry.js";

/** What it needs of the store. */
export interface GivenUpOptions extends Omit<KeptDataOptions, "clears" | "isHeldElsewhere">, OtherStoresOptions {
  /** Regions that hold data here and share a key with a range. */
  readonly liveRegions: (range: KeyRange) => readonly RegionDescriptor[];
  /** Regions of these that prove nothing: damaged, or held back until it is sure that this disk is no older image. */
  readonly unsureRegions: () => readonly number[];
  /** All stores as far as known. */
  readonly allStores: () => readonly number[];
}

/** What a store gave up or is about to. */
export class GivenUp {
  readonly clears: PendingClears;
  readonly kept: KeptData;
  readonly #options: GivenUpOptions;
  readonly #others: OtherStores;
  readonly #inquiries: RemovalInquiries;

  constructor(options: GivenUpOptions) {
    const { env, kv, overlay, liveRegions, onFailed } = options;
    this.#options = options;
    this.#others = new OtherStores(options);
    this.#inquiries = new RemovalInquiries(this.#others, env.scheduler, env.logger);
    const kept = (range: KeyRange): KeyRange[] => this.kept.inEngine(range);
    this.clears = new PendingClears({ kv, overlay, owned: liveRegions, kept, logger: env.logger, onFailed });
    const isHeldElsewhere = (region: RegionDescriptor) => this.#isHeldElsewhere(region);
    this.kept = new KeptData({ ...options, clears: this.clears, isHeldElsewhere });
  }

  /** Takes up what an earlier process left, before any region is started. */
  async load(): Promise<void> {
    await this.clears.load();
    await this.kept.load();
  }

  /** Asks a live peer's region whether it was removed: the epoch that a quorum confirms, or undefined. See {@link RemovalInquiries.confirm}. */
  confirmRemoval(peer: DoubtfulPeer, stores: readonly number[]): Promise<Epoch | undefined> {
    return this.#inquiries.confirm(peer, stores);
  }

  /** Asks once whether a peer is a member of its region. */
  async askOnce({ regionId, peerId, descriptor, hasLeft }: DoubtfulPeer): Promise<Hearsay> {
    let isListed = false;
    const hear = (region: RegionDescriptor): void => {
      isListed ||= region.regionId === regionId && region.peers.some((peer) => peer.peerId === peerId);
    };
    // The removal that a peer has applied itself counts as soon as the others have it.
    const confVer = descriptor.epoch.confVer - (hasLeft ? 1 : 0);
    for (const stores of this.#whomToAsk(descriptor)) {
      const holdings = await this.#others.holdings(descriptor, stores, hear);
      const verdict = removalOf({ regionId, peerId, confVer }, holdings);
      if (verdict.kind !== "unknown") return { verdict, isListed };
    }
    return { verdict: { kind: "unknown" }, isListed };
  }

  /** Once a second. `isShort`: the disk needs the space of what is kept. `isFilling`: it needs that of what is cleared. */
  tick(isShort: boolean, isFilling: boolean): void {
    this.kept.tick(isShort, isFilling);
    this.#others.rest();
  }

  async close(): Promise<void> {
    this.#inquiries.close();
    this.#others.close();
    await Promise.all([this.clears.close(), this.kept.close()]);
  }

  /** First a region's members as they were, then everybody: by now they may all be others. */
  #whomToAsk({ peers }: RegionDescriptor): (readonly number[])[] {
    return [peers.map(({ storeId }) => storeId), this.#options.allStores()];
  }

  async #isHeldElsewhere(region: RegionDescriptor): Promise<boolean> {
    const { storeId, liveRegions, unsureRegions } = this.#options;
    const own = liveRegions(region).filter(({ regionId }) => !unsureRegions().includes(regionId));
    for (const stores of this.#whomToAsk(region)) {
      const holdings: Holdings = new Map([...(await this.#others.holdings(region, stores)), [storeId, own]]);
      if (isHeldBySuccessors(region, holdings)) return true;
    }
    return false;
  }
}
