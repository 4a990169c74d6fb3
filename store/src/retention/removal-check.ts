/**
 * Verifies a report that a local peer was removed, which comes from PD or from a message for a newer peer. One wrong or
 * forged report must not cost a replica, so a quorum of the region has to confirm it.
 */
import { sleep, backoffMs, type Logger, type Scheduler } from "@rhea/common";
import type { Epoch, RegionDescriptor } from "../format/descriptor.js";
import type { OtherStores } from "./other-stores.js";
import { removalOf } from "./proof.js";

/** Members apply the removal within a heartbeat of each other: the first requests come quickly. */
const BACKOFF = { firstMs: 50, maxMs: 30_000 };
/** The report is dismissed after a quorum contradicts it this many times in a row, which takes about half a minute. */
const MAX_CONTRADICTIONS = 10;

/** A peer that may have been removed. */
export interface SuspectPeer {
  readonly regionId: number;
  readonly peerId: number;
  readonly descriptor: RegionDescriptor;
  /** It has applied its own removal: `descriptor` is the membership without it. */
  readonly hasLeft: boolean;
  /** `destroyed`: it has ended in another way meanwhile. */
  readonly state: string;
}

export class RemovalChecks {
  readonly #stores: OtherStores;
  readonly #scheduler: Scheduler;
  readonly #logger: Logger;
  /** The running checks by region, with the stores that the reports named. */
  readonly #running = new Map<
    number,
    { readonly storeIds: Set<number>; readonly membership: Promise<Epoch | undefined> }
  >();
  #isClosed = false;

  constructor(stores: OtherStores, scheduler: Scheduler, logger: Logger) {
    this.#stores = stores;
    this.#scheduler = scheduler;
    this.#logger = logger;
  }

  /**
   * Resolves to the epoch at which a quorum confirms the removal, or to undefined when it contradicts or the peer ends
   * otherwise. As long as nobody knows, it retries with backoff. `stores`: the reported locations of its members.
   */
  confirm(peer: SuspectPeer, stores: readonly number[]): Promise<Epoch | undefined> {
    const { regionId } = peer;
    const running = this.#running.get(regionId);
    if (running !== undefined) {
      for (const storeId of stores) running.storeIds.add(storeId);
      return running.membership;
    }
    const storeIds = new Set(stores);
    const membership = this.#queryStores(peer, storeIds).finally(() => this.#running.delete(regionId));
    this.#running.set(regionId, { storeIds, membership });
    return membership;
  }

  /** Cancels all checks. */
  close(): void {
    this.#isClosed = true;
  }

  async #queryStores(peer: SuspectPeer, storeIds: Set<number>): Promise<Epoch | undefined> {
    const { regionId, peerId } = peer;
    let contradictions = 0;
    for (let retries = 0; ; retries++) {
      const { descriptor } = peer;
      const { confVer } = descriptor.epoch;
      const regionsByStore = await this.#stores.queryRegions(descriptor, [
        ...storeIds,
        ...descriptor.peers.map(({ storeId }) => storeId),
      ]);
      if (this.#isOver(peer)) return undefined;
      const membership = removalOf({ regionId, peerId, confVer }, regionsByStore);
      if (membership.kind === "removed") return membership.by.epoch;
      contradictions = membership.kind === "member" ? contradictions + 1 : 0;
      if (membership.kind === "member" && contradictions === MAX_CONTRADICTIONS) {
        this.#logger.log("warn", "a peer was reported as removed, but its region's quorum still lists it: keeping it", {
          regionId,
          peerId,
          confVer: membership.by.epoch.confVer,
        });
        return undefined;
      }
      const pauseMs = backoffMs(BACKOFF, retries);
      if (pauseMs >= 1_000 && pauseMs < 2_000) {
        this.#logger.log("info", "a peer was reported as removed; keeping it until a quorum of its region confirms", {
          regionId,
          peerId,
          confVer,
          answers: regionsByStore.size,
        });
      }
      await sleep(this.#scheduler, pauseMs);
      if (this.#isOver(peer)) return undefined;
    }
  }

  #isOver({ state }: SuspectPeer): boolean {
    return this.#isClosed || state === "destroyed";
  }
}
