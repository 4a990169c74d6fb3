/**
 * Runs checkers (which repair one region) and schedulers (which balance the cluster), and turns their proposals into
 * operations. Every proposal passes the limiter, and nothing starts while scheduling is paused.
 *
 * A refused proposal is dropped, not queued. The patrol, a continuous scan of all regions in key order, proposes it
 * again if it is still needed, as does a scheduler's next run. Checkers run first, so a repair gets a region before
 * balancing does.
 */
import { backoffMs, type Logger } from "@rhea/common";
import type { HotRange } from "@rhea/proto";
import { storeHealth, type Cluster, type RegionView } from "../cluster/index.js";
import type { OperationTable, OperationView, Proposal } from "../operations/index.js";
import type { PluginRunner } from "../plugins/index.js";
import {
  OperationLimiter,
  checkRegion,
  contextOf,
  limitOf,
  planLoadSplit,
  proposeBalance,
  RegionCursors,
  SCHEDULERS,
  type ClusterScheduler,
  type ScheduleContext,
} from "../schedule/index.js";

/** Regions that the patrol checks per tick, in addition to those checked on a heartbeat. */
const PATROL = 1000;
/** Regions checked between ticks, whenever capacity may have become free. */
const PATROL_BETWEEN = 64;
/** Balancing waits until this share of regions has reported to a new PD leader, or this long (ms). */
const WARM_RATIO = 0.9;
const WARM_AFTER_MS = 60_000;
/** Exponential backoff for a balancing scheduler that proposed nothing, since a run may scan every region. */
const BACKOFF = { firstMs: 1000, maxMs: 10_000 };

export interface PlannerOptions {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly plugins: PluginRunner;
  readonly logger: Logger;
  /** Monotonic ms at which this PD began to lead. */
  readonly leadingSinceMs: number;
  /** Nothing may be started now, whatever the settings say. */
  readonly isBlocked: () => boolean;
  /** Sends the first step of an operation that was not made while its region reported. */
  readonly dispatch: (regionId: number) => void;
}

/** Driven by the coordinator's tick and by region heartbeats. */
export class Planner {
  readonly #options: PlannerOptions;
  readonly #limiter = new OperationLimiter();
  readonly #cursors = new RegionCursors();
  /** Schedulers that found nothing to do, and when they are asked again. */
  readonly #backoffs = new Map<ClusterScheduler, { readonly untilMs: number; readonly retries: number }>();
  /** The key at which the region patrol resumes. */
  #patrolKey = "";
  #context: ScheduleContext | undefined;

  constructor(options: PlannerOptions) {
    this.#options = options;
  }

  /** The view that decisions see. */
  context(nowMs: number): ScheduleContext {
    if (this.#context?.nowMs !== nowMs)
      this.#context = contextOf(this.#options.cluster, this.#options.operations, nowMs, this.#cursors);
    return this.#context;
  }

  /** Asks the checkers about one region and starts what they propose. Its first step is the caller's to send. */
  check(region: RegionView, nowMs: number): OperationView | undefined {
    if (this.#isPaused()) return undefined;
    const context = this.context(nowMs);
    const proposal = checkRegion(region, context);
    if (proposal !== undefined) return this.#start(proposal, nowMs);
    return this.#options.plugins.check(region, context, (proposed) => this.#start(proposed, nowMs));
  }

  /** Splits a region that a store finds hot, if that helps and is allowed. */
  splitHot(hot: HotRange, storeId: number, nowMs: number): void {
    if (this.#isPaused()) return;
    const { regionId } = hot;
    const plan = planLoadSplit(hot, storeId, this.context(nowMs));
    if (typeof plan === "string")
      this.#options.logger.log("debug", "a hot region is not split", { regionId, reason: plan });
    else if (this.#start(plan, nowMs) !== undefined) this.#options.dispatch(regionId);
  }

  /**
   * Uses capacity that an ended operation or a new store has freed. It runs after every operation, so it checks few
   * regions.
   */
  useCapacity(nowMs: number): void {
    this.#checkUrgent(nowMs);
    this.#patrol(PATROL_BETWEEN, nowMs);
  }

  /** Runs the checkers on a batch of regions from each store that should be emptied. */
  #checkUrgent(nowMs: number): void {
    if (this.#isPaused()) return;
    const { cluster, dispatch } = this.#options;
    const context = this.context(nowMs);
    for (const store of cluster.stores.all()) {
      if (store.lifecycle === "tombstone") continue;
      const isLost = storeHealth(store, nowMs, cluster.settings) === "down";
      if (store.lifecycle !== "draining" && !isLost) continue;
      for (const regionId of context.nextBatch(
        `urgent/${store.storeId}`,
        cluster.regions.usage(store.storeId).regionIds,
      )) {
        if (isLost && !context.hasCapacity("replace-down-peer")) break;
        const region = cluster.regions.get(regionId);
        const proposal = region && checkRegion(region, context);
        if (proposal === undefined) continue;
        if (this.#start(proposal, nowMs) !== undefined) dispatch(regionId);
        else if (proposal.kind === "replace-down-peer") break;
      }
    }
  }

  /** Stores or regions have changed: all schedulers are asked with the next tick. */
  wake(): void {
    this.#backoffs.clear();
  }

  /** Continues the region patrol, then runs the schedulers. */
  tick(nowMs: number): void {
    const { regionLoad, settings } = this.#options.cluster;
    regionLoad.prune(settings.hotRegionLoad, nowMs);
    if (this.#isPaused()) return;
    this.#checkUrgent(nowMs);
    this.#patrol(PATROL, nowMs);
    if (this.#isWarm(nowMs)) this.#balance(nowMs);
    if (this.#isWarm(nowMs)) this.#runPlugins(nowMs);
  }

  /** Checks the next regions in key order, wrapping around at the end. */
  #patrol(count: number, nowMs: number): void {
    const regions = this.#options.cluster.regions.scan(this.#patrolKey, "", count);
    for (const region of regions) if (this.check(region, nowMs) !== undefined) this.#options.dispatch(region.regionId);
    this.#patrolKey = regions.length < count ? "" : (regions.at(-1)?.endKey ?? "");
  }

  #isPaused(): boolean {
    return this.#options.cluster.settings.schedulingPaused || this.#options.isBlocked();
  }

  #isWarm(nowMs: number): boolean {
    const { regions } = this.#options.cluster;
    return regions.reportedCount >= regions.size * WARM_RATIO || nowMs - this.#options.leadingSinceMs > WARM_AFTER_MS;
  }

  #balance(nowMs: number): void {
    const { cluster, operations } = this.#options;
    for (const scheduler of SCHEDULERS) {
      const backoff = this.#backoffs.get(scheduler);
      const capacity = limitOf(scheduler.kind, cluster.settings) - operations.countOf(scheduler.kind);
      if (capacity <= 0 || (backoff !== undefined && nowMs < backoff.untilMs)) continue;
      const proposals = proposeBalance(scheduler, this.context(nowMs), capacity);
      if (proposals.length === 0 && scheduler.backsOffWhenIdle) {
        const retries = backoff === undefined ? 0 : backoff.retries + 1;
        this.#backoffs.set(scheduler, { untilMs: nowMs + backoffMs(BACKOFF, retries), retries });
      }
      for (const proposal of proposals) {
        const operation = this.#start(proposal, nowMs);
        if (operation !== undefined) this.#options.dispatch(operation.regionId);
      }
    }
  }

  #runPlugins(nowMs: number): void {
    const { plugins, dispatch } = this.#options;
    const started = plugins.schedule(this.context(nowMs), (proposed) => this.#start(proposed, nowMs));
    for (const { regionId } of started) dispatch(regionId);
  }

  #start(proposal: Proposal, nowMs: number): OperationView | undefined {
    const { cluster, operations, logger } = this.#options;
    const running = operations.countOf(proposal.kind);
    if (!this.#limiter.tryAcquire(proposal, running, cluster.settings, nowMs)) return undefined;
    const outcome = operations.add(proposal, nowMs);
    if (outcome.kind === "added") return outcome.operation;
    if (logger.isEnabled("debug"))
      logger.log("debug", "proposal refused", {
        regionId: proposal.regionId,
        kind: proposal.kind,
        reason: outcome.reason,
      });
    return undefined;
  }
}
