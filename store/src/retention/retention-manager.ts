/**
 * Protects data when a peer is removed: confirms the removal with other stores, retains the data, and clears it once
 * quorums elsewhere hold the range. Called by the engine; see docs/internals/data-safety.md.
 *
 * An unreachable store is no evidence, so data stays for as long as no quorum responds. Low disk space shortens the
 * retention period, but does not waive that proof.
 */
import type { KeyRange } from "@rhea/common";
import type { Epoch, RegionDescriptor } from "../format/descriptor.js";
import type { MembershipReport } from "./idle-peer.js";
import { RetainedData, type RetainedDataOptions } from "./retained-data.js";
import { OtherStores, type OtherStoresOptions } from "./other-stores.js";
import type { KeySample } from "../overlay/key-sample.js";
import { PendingClears } from "./pending-clears.js";
import { isHeldBySuccessors, removalOf, type RegionsByStore } from "./proof.js";
import { RemovalChecks, type SuspectPeer } from "./removal-check.js";

/** What it needs of the store. */
export interface RetentionManagerOptions
  extends Omit<RetainedDataOptions, "clears" | "isHeldElsewhere">, OtherStoresOptions {
  /** Regions that hold data here and share a key with a range. */
  readonly liveRegions: (range: KeyRange) => readonly RegionDescriptor[];
  /** Local regions that do not count as proof, because they are damaged or await the stale-disk check. */
  readonly unsureRegions: () => readonly number[];
  readonly sample: KeySample;
  /** All stores as far as known. */
  readonly allStores: () => readonly number[];
}

export class RetentionManager {
  readonly clears: PendingClears;
  readonly retained: RetainedData;
  readonly #options: RetentionManagerOptions;
  readonly #others: OtherStores;
  readonly #removalChecks: RemovalChecks;

  constructor(options: RetentionManagerOptions) {
    const { env, kv, overlay, sample, liveRegions, onFailed } = options;
    this.#options = options;
    this.#others = new OtherStores(options);
    this.#removalChecks = new RemovalChecks(this.#others, env.scheduler, env.logger);
    const retained = (range: KeyRange): KeyRange[] => this.retained.inEngine(range);
    this.clears = new PendingClears({
      kv,
      overlay,
      sample,
      owned: liveRegions,
      retained,
      logger: env.logger,
      onFailed,
    });
    const isHeldElsewhere = (region: RegionDescriptor) => this.#isHeldElsewhere(region);
    this.retained = new RetainedData({ ...options, clears: this.clears, isHeldElsewhere });
  }

  /** Loads the persisted state, before any region is started. */
  async load(): Promise<void> {
    await this.clears.load();
    await this.retained.load();
  }

  /**
   * Asks a live peer's region whether it was removed: the epoch that a quorum confirms, or undefined. See
   * {@link RemovalChecks.confirm}.
   */
  confirmRemoval(peer: SuspectPeer, stores: readonly number[]): Promise<Epoch | undefined> {
    return this.#removalChecks.confirm(peer, stores);
  }

  /** Asks once whether a peer is a member of its region. */
  async checkMembership({ regionId, peerId, descriptor, hasLeft }: SuspectPeer): Promise<MembershipReport> {
    let isListed = false;
    const onRegion = (region: RegionDescriptor): void => {
      isListed ||= region.regionId === regionId && region.peers.some((peer) => peer.peerId === peerId);
    };
    // The removal that a peer has applied itself counts as soon as the others have it.
    const confVer = descriptor.epoch.confVer - (hasLeft ? 1 : 0);
    for (const stores of this.#storesToQuery(descriptor)) {
      const regionsByStore = await this.#others.queryRegions(descriptor, stores, onRegion);
      const membership = removalOf({ regionId, peerId, confVer }, regionsByStore);
      if (membership.kind !== "unknown") return { membership, isListed };
    }
    return { membership: { kind: "unknown" }, isListed };
  }

  /** Called once a second. `isShort`: delete retained data early. */
  tick(isShort: boolean): void {
    this.retained.tick(isShort);
    this.#others.closeIdle();
  }

  async close(): Promise<void> {
    this.#removalChecks.close();
    this.#others.close();
    await Promise.all([this.clears.close(), this.retained.close()]);
  }

  /** First the region's former members, then all stores, because every member may have been replaced. */
  #storesToQuery({ peers }: RegionDescriptor): (readonly number[])[] {
    return [peers.map(({ storeId }) => storeId), this.#options.allStores()];
  }

  async #isHeldElsewhere(region: RegionDescriptor): Promise<boolean> {
    const { storeId, liveRegions, unsureRegions } = this.#options;
    const own = liveRegions(region).filter(({ regionId }) => !unsureRegions().includes(regionId));
    for (const stores of this.#storesToQuery(region)) {
      const regionsByStore: RegionsByStore = new Map([
        ...(await this.#others.queryRegions(region, stores)),
        [storeId, own],
      ]);
      if (isHeldBySuccessors(region, regionsByStore)) return true;
    }
    return false;
  }
}
