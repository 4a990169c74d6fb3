/**
 * The interfaces of checkers and schedulers, and their input: the cluster view, the time and the running operations.
 */
import type { ClusterSettings, ClusterView, RegionView } from "../cluster/index.js";
import type { Influence, OperationKind, OperationTable, Proposal, SchedulerKind, Step } from "../operations/index.js";
import { RegionCursors } from "./region-cursors.js";

/** Regions per store that a scheduler examines in one run. */
const BATCH_SIZE = 64;

/**
 * The input of every decision. It is read-only, except that `nextBatch` advances a cursor and the scatter scheduler
 * marks split groups. Its methods must read live state, because the planner reuses a context while it starts
 * operations, and must be own properties, because schedulers copy it by spreading.
 */
export interface ScheduleContext {
  readonly view: ClusterView;
  /** Monotonic ms. */
  readonly nowMs: number;
  /** What running operations will change on a store. */
  influence(storeId: number): Influence;
  /** Whether the region has a running operation, or its stores are merging it. */
  isBusy(regionId: number): boolean;
  /** How many operations of this kind PD has started itself and are running. */
  countOf(kind: OperationKind): number;
  /** The kind of the region's running operation. */
  kindOn(regionId: number): OperationKind | undefined;
  /** What the region's running operation has yet to do. */
  stepsLeft(regionId: number): readonly Step[];
  /** Up to 64 of a set of regions; the next call with this name gives the next ones. */
  nextBatch(name: string, regionIds: ReadonlySet<number>): Iterable<number>;
  /** Whether `operationLimit` allows one more of this kind: if not, the search for a store can be spared. */
  hasCapacity(kind: OperationKind): boolean;
  /** Whether this kind failed on the region so recently that it should wait. */
  isInBackoff(regionId: number, kind: OperationKind): boolean;
  /** Recent consecutive failures to add a peer of the region on the store. */
  addFailures(regionId: number, storeId: number): number;
}

export function contextOf(
  view: ClusterView,
  operations: OperationTable,
  nowMs: number,
  cursors?: RegionCursors,
): ScheduleContext {
  return {
    view,
    nowMs,
    influence: (storeId) => operations.influence(storeId),
    isBusy: (regionId) => operations.of(regionId) !== undefined || view.regions.isMerging(regionId),
    countOf: (kind) => operations.countOf(kind),
    kindOn: (regionId) => operations.of(regionId)?.kind,
    stepsLeft(regionId) {
      const operation = operations.of(regionId);
      return operation?.steps.slice(operation.currentStep) ?? [];
    },
    nextBatch: (name, regionIds) => (cursors ?? new RegionCursors()).next(name, regionIds, BATCH_SIZE),
    hasCapacity: (kind) => operations.countOf(kind) < view.settings.operationLimit,
    isInBackoff: (regionId, kind) => operations.isInBackoff(regionId, kind, nowMs),
    addFailures: (regionId, storeId) => operations.addFailures(regionId, storeId, nowMs),
  };
}

/** Examines one region and proposes at most one operation. */
export type Checker = (
  region: RegionView,
  context: ScheduleContext,
) => Omit<Proposal, "regionId" | "origin"> | undefined;

/** What a scheduler wants done to one region. */
export type Move = Omit<Proposal, "kind" | "origin">;

/** Proposes moves across the whole cluster. */
export interface ClusterScheduler {
  readonly kind: SchedulerKind;
  /** It only balances, so it runs with exponential backoff while it finds nothing to do. */
  readonly backsOffWhenIdle: boolean;
  /**
   * How many of its operations may run at once; 0 switches it off. `operationLimit` caps it, except for
   * "evict-slow-store".
   */
  limit(settings: ClusterSettings): number;
  /** Yields moves, best first, until the caller stops at the limit. A yielded region is busy from then on. */
  propose(context: ScheduleContext): Iterable<Move>;
}
