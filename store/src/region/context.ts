/** What a region uses of the store around it. The store engine provides it, and is called back through it. */
import type { RheaError } from "@rhea/common";
import type { RaftHost } from "@rhea/raft";
import type { StoreEnvironment, StoreLimits } from "../engine/api.js";
import type { DiskRoom } from "../engine/disk-room.js";
import type { RangeIndex } from "../engine/range-index.js";
import type { TurnQueue } from "../engine/turn-queue.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import type { LargeResults } from "../sessions/large-results.js";
import type { FixedStates } from "../verify/fixed-states.js";
import type { Region, StoredRegion } from "./region.js";

/** The child that a split brings to life on this store. */
export interface ChildPlan {
  readonly descriptor: RegionDescriptor;
  readonly peerId: number;
}

/** The store as its regions see it. */
export interface RegionContext {
  readonly env: StoreEnvironment;
  readonly storeId: number;
  readonly limits: StoreLimits;
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  readonly ranges: RangeIndex<Region>;
  readonly turns: TurnQueue;
  readonly room: DiskRoom;
  readonly host: RaftHost;
  readonly largeResults: LargeResults;
  /** What was fixed for comparisons of replicas. */
  readonly fixedStates: FixedStates;
  /** Whether this store, or a majority of a region's, is short of disk space: only deletes are taken. */
  isShortOfSpace(regionId: number): boolean;
  /** The cluster's feature level in force: formats and commands of a higher one must not be written. */
  readonly featureLevel: number;
  /** An applied entry was made for this level: its proposer knew it to be in force. */
  onFeatureLevel(level: number): void;
  /** Address of a store for leader hints. */
  clientAddress(storeId: number): string | undefined;
  /** Whether this store may get the child of a split: no tombstone, condemnation or peer of that region is in the way. */
  mayCreateChild(plan: ChildPlan): boolean;
  /** Registers and starts a child whose records are durable. */
  startChild(child: Region, campaign: boolean): void;
  /** Keeps data that no region here owns any more, for a while; recorded with the next batch. `reason`: a clause. */
  keep(stored: StoredRegion, reason: string): void;
  /** Resolves when nothing of former regions is left in the range: before anyone puts data there. */
  vacate(range: { readonly start: string; readonly end: string }): Promise<void>;
  /** This peer is no member any more: destroys it once the members can do without its vote. */
  destroyRemoved(region: Region): void;
  onLeadership(region: Region, isLeader: boolean, term: number): void;
  onChanged(region: Region): void;
  onFault(region: Region, error: RheaError): void;
  /** Ends a peer for good, also over restarts. Called while it applies an entry, which has to throw what is returned. */
  condemn(region: Region, reason: string): RheaError;
  /** Commands applied, errors answered: for metrics. */
  onApplied(commands: number): void;
}
