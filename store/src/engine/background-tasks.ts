/** Builds the components that work on a store's regions in the background, and ticks them once a second. */
import type { RaftHost } from "@rhea/raft";
import { IndexBuilder } from "../expiry/index-builder.js";
import { ExpiryIndexes } from "../region/expiry/expiry-indexes.js";
import { Sweeper } from "../expiry/sweeper.js";
import type { PeerTable } from "../peers/peer-table.js";
import { RetentionManager } from "../retention/retention-manager.js";
import { Merges } from "../merge/merges.js";
import { Comparisons } from "../verify/comparisons.js";
import { UpgradeComparisons } from "../verify/upgrade-comparisons.js";
import { PinnedStates } from "../region/verify/pinned-states.js";
import { ActiveRegions, expireSessions } from "../maintenance/active-regions.js";
import { DiskReservations } from "../base/disk-reservations.js";
import { DiskSpaceMonitor } from "../base/disk-space.js";
import type { EngineParts } from "./engine-parts.js";
import { PeerDestroyer } from "../peers/peer-destroyer.js";
import { HistoryTrimmer } from "../maintenance/history-trimmer.js";
import { SizeChecker } from "../maintenance/size-checker.js";
import { UsageMeter } from "../maintenance/usage-meter.js";
import { BUSY_REASONS, listUnverified } from "../peers/summaries.js";
import type { BusyReason } from "../peers/summaries.js";
import { RangeTombstones } from "../tombstones/range-tombstones.js";
import { TransactionCoordinator } from "../transactions/coordinator.js";

const TICK_MS = 1_000;
const WARNING_INTERVAL_MS = 60_000;
/**
 * Retained data, dead rows and dead log entries are removed early while free space is below this multiple of the
 * reserve, which is before writes are refused.
 */
const SHORT_OF_SPACE = 2;

interface Store {
  readonly host: () => RaftHost;
  readonly isClosing: () => boolean;
  readonly isRestoring: () => boolean;
  /** Called once a peer has been destroyed completely. */
  readonly onGone: (regionId: number) => void;
}

export class BackgroundTasks {
  readonly diskReservations: DiskReservations;
  readonly space: DiskSpaceMonitor;
  readonly retention: RetentionManager;
  readonly tombstones: RangeTombstones;
  readonly destroyer: PeerDestroyer;
  readonly merges: Merges;
  readonly transactions: TransactionCoordinator;
  readonly sizeChecker: SizeChecker;
  readonly usageMeter: UsageMeter;
  readonly pinnedStates: PinnedStates;
  readonly comparisons: Comparisons;
  readonly activeRegions = new ActiveRegions();
  readonly expiryIndexes: ExpiryIndexes;
  readonly #indexBuilder: IndexBuilder;
  readonly #sweeper: Sweeper;
  readonly #trimmer: HistoryTrimmer;
  readonly #upgradeComparisons: UpgradeComparisons;
  readonly #parts: EngineParts;
  readonly #store: Store;
  /** Whether free space is so near the reserve that the store frees all that it can. */
  isShortOfSpace = false;
  #nextWarningMs = -Infinity;

  constructor(parts: EngineParts, table: PeerTable, store: Store) {
    const { options, overlay, limits, fatal } = parts;
    this.#parts = parts;
    this.#store = store;
    this.diskReservations = new DiskReservations(options.env.disk);
    this.retention = this.#createRetention(table);
    this.tombstones = this.#createTombstones(table);
    this.destroyer = new PeerDestroyer({
      options,
      log: parts.log,
      overlay,
      fatal,
      ranges: table.ranges,
      retention: this.retention,
      host: store.host,
      isClosing: store.isClosing,
      onGone: store.onGone,
    });
    const held = { destroyer: this.destroyer, ranges: table.ranges, regions: table.regions, orphans: table.orphans };
    this.merges = new Merges({ ...parts, ...held, isClosing: store.isClosing });
    this.transactions = new TransactionCoordinator(options, table.ranges);
    this.space = new DiskSpaceMonitor({
      env: options.env,
      reserveBytes: limits.reserveBytes,
      writesIntoReserve: options.writesIntoReserve === true,
      directories: [options.logDirectory, options.snapshotDirectory],
      onMeasured: (freeBytes) => this.#freeSpace(freeBytes),
      onChanged: (space) => store.host().setDiskSpace(space),
    });
    this.pinnedStates = new PinnedStates(options.env);
    this.sizeChecker = new SizeChecker(options.env);
    this.usageMeter = new UsageMeter(options.env);
    this.#sweeper = new Sweeper(options.env);
    this.#trimmer = new HistoryTrimmer(options.env);
    this.expiryIndexes = new ExpiryIndexes(options.kv, overlay);
    this.#indexBuilder = new IndexBuilder({ ...options, overlay, indexes: this.expiryIndexes, regions: table.regions });
    const compared = {
      env: options.env,
      regions: () => table.regions.values(),
      isBusy: () => this.busyReasons().length > 0,
    };
    this.comparisons = new Comparisons({
      ...compared,
      clusterId: options.clusterId,
      storeId: options.storeId,
      states: this.pinnedStates,
      intervalMs: options.compareIntervalMs ?? 0,
      resolveStore: (storeId) => options.resolveStore(storeId),
      region: (regionId) => table.regions.get(regionId),
    });
    this.#upgradeComparisons = new UpgradeComparisons({
      ...compared,
      overlay,
      compare: (regionId) => this.comparisons.compare(regionId),
    });
  }

  /** Call it once all peers are loaded. `onTick` runs at the end of every tick. */
  async start(onTick: () => void): Promise<void> {
    // A nearly full disk must be detected before the first write.
    await this.space.check().catch(this.#warnUnmeasured);
    this.#scheduleTick(onTick);
    this.#indexBuilder.start();
    this.comparisons.start();
    if ((this.#parts.options.compareIntervalMs ?? 0) > 0) this.#upgradeComparisons.start();
  }

  /** Why writes are currently refused or stalled. */
  busyReasons(): BusyReason[] {
    const { isDiskStalled } = this.#store.host().stats();
    const [isShort, isBehind] = [this.space.space !== "enough", this.#parts.overlay.isFull];
    const holds = { disk_space: isShort, disk_stalled: isDiskStalled, engine_behind: isBehind };
    return BUSY_REASONS.filter((reason) => holds[reason]);
  }

  async close(): Promise<void> {
    this.sizeChecker.close();
    this.usageMeter.close();
    this.transactions.router.close();
    this.#indexBuilder.close();
    // The engine waits for the purge only once raft has stopped.
    void this.tombstones.close();
    await this.retention.close();
    this.comparisons.close();
    this.#upgradeComparisons.close();
    await this.pinnedStates.close();
  }

  #createRetention(table: PeerTable): RetentionManager {
    const { options, overlay, sample, limits, fatal } = this.#parts;
    return new RetentionManager({
      env: options.env,
      clusterId: options.clusterId,
      storeId: options.storeId,
      kv: options.kv,
      overlay,
      sample,
      onFailed: fatal,
      directory: options.retainedDirectory ?? `${options.snapshotDirectory}-kept`,
      keepMs: limits.keepMs,
      diskReservations: this.diskReservations,
      reserveBytes: limits.reserveBytes,
      liveRegions: (range) =>
        table.ranges.overlapping(range).flatMap(({ state, descriptor }) => (state === "live" ? [descriptor] : [])),
      unsureRegions: () => listUnverified(this.#store.host().waitingGroups(), table.regions.values()),
      resolveStore: (storeId) => options.resolveStore(storeId),
      allStores: () => (options.knownStores?.() ?? []).map(({ storeId }) => storeId ?? 0),
    });
  }

  #createTombstones({ ranges }: PeerTable): RangeTombstones {
    const { options, overlay } = this.#parts;
    return new RangeTombstones({
      env: options.env,
      kv: options.kv,
      overlay,
      regionsIn: (range) => ranges.overlapping(range),
      space: () => this.space.space,
    });
  }

  #freeSpace(freeBytes: number): void {
    const { options, limits, log } = this.#parts;
    const { env, kv } = options;
    const isShort = (this.isShortOfSpace = freeBytes < SHORT_OF_SPACE * limits.reserveBytes);
    if (isShort) log.reclaim?.(freeBytes / 2);
    this.retention.tick(isShort);
    const failure = kv.reclaimer?.usage().failure;
    if (failure !== undefined && env.clock.monotonicMs() >= this.#nextWarningMs) {
      this.#nextWarningMs = env.clock.monotonicMs() + WARNING_INTERVAL_MS;
      env.logger.log("warn", `could not reclaim the space of deleted rows: ${failure.message}`, { code: failure.code });
    }
    void kv.reclaimer?.step(isShort);
  }

  readonly #warnUnmeasured = (error: unknown): void => {
    this.#parts.options.env.logger.log("warn", "could not collect store statistics", { error: String(error) });
  };

  #scheduleTick(onTick: () => void): void {
    const { env } = this.#parts.options;
    env.scheduler.setTimer(TICK_MS, () => {
      if (this.#store.isClosing()) return;
      const regions = this.activeRegions.take();
      Promise.all([this.sizeChecker.tick(), this.usageMeter.tick(), this.space.check()]).catch(this.#warnUnmeasured);
      expireSessions(regions, this.#parts.limits.sessionMs, env.clock.wallMs());
      this.merges.tick(regions);
      const unfenced = regions.filter(({ isFenced }) => !isFenced);
      this.transactions.resolver.tick(unfenced);
      this.#indexBuilder.tick(regions);
      this.#sweeper.tick(regions);
      // A restore writes histories before their policies.
      if (!this.#store.isRestoring()) void this.#trimmer.tick(unfenced);
      this.tombstones.tick();
      onTick();
      this.#scheduleTick(onTick);
    });
  }
}
