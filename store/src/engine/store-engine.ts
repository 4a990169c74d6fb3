/**
 * The store engine, like TiKV's raftstore: many regions on one raft log, raft host and key-value engine. Wires the
 * layers together and exposes them to the process.
 */
import { Closers, RheaError, type RpcServer } from "@rhea/common";
import { AdmissionController } from "@rhea/common/admission";
import type { LogStats, RaftHost } from "@rhea/raft";
import { CutService } from "../backup/cut-service.js";
import { ChangeLogs } from "../changelog/change-logs.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import { PeerTable } from "../peers/peer-table.js";
import type { RetainedData } from "../retention/retained-data.js";
import type { SpaceUsage } from "../kv/engine.js";
import { addReclaimService } from "../service/reclaim-service.js";
import { addRetentionService } from "../service/retention-service.js";
import { HostedKeyspaces } from "../keyspaces/hosted-keyspaces.js";
import type { Merges } from "../merge/merges.js";
import type { Overlay } from "../overlay/overlay.js";
import { HotRanges } from "../region/hot-ranges.js";
import type { LoadCounts } from "../region/load.js";
import type { Region, RegionContext } from "../region/region.js";
import { Pins } from "../region/snapshot-reads/pins.js";
import { CutCoordinator } from "../snapshot-reads/cut-coordinator.js";
import { CutParticipant } from "../snapshot-reads/cut-participant.js";
import { createKvService } from "../service/kv-service.js";
import type { Comparisons } from "../verify/comparisons.js";
import { addVerifyService } from "../verify/verify-service.js";
import type { InitialRegion, RegionFault, RegionHandle, StoreEngine } from "../base/api.js";
import type { EngineCounters } from "../base/counters.js";
import { BackgroundTasks } from "./background-tasks.js";
import type { EngineParts } from "./engine-parts.js";
import { RestoreGate } from "../base/restore-gate.js";
import type { StartupAction } from "../peers/startup-plan.js";
import { WriteThrottle } from "../service/write-throttle.js";
import type { SizeChecker } from "../maintenance/size-checker.js";
import type { UsageMeter } from "../maintenance/usage-meter.js";
import { listFaults, listHeldPeers } from "../peers/summaries.js";
import type { BusyReason, HeldPeer } from "../peers/summaries.js";
import { PeerLifecycle } from "./peer-lifecycle.js";
import { createRegionContext } from "./region-context.js";
import { CopiedCounters } from "../maintenance/copied-counters.js";
import { restorePeers } from "./restore-peers.js";
import type { TransactionCoordinator } from "../transactions/coordinator.js";

/** The engine. Made by `openStoreEngine`, which also gives it its host. */
export class StoreEngineCore implements StoreEngine {
  readonly #parts: EngineParts;
  readonly #table = new PeerTable();
  readonly #tasks: BackgroundTasks;
  readonly lifecycle: PeerLifecycle;
  readonly counters: EngineCounters;
  readonly sizeChecker: SizeChecker;
  readonly usageMeter: UsageMeter;
  readonly writeThrottle: WriteThrottle;
  readonly hotRanges: HotRanges;
  readonly changeLogs: ChangeLogs;
  readonly #cuts: CutService;
  readonly comparisons: Comparisons;
  readonly merges: Merges;
  readonly transactions: TransactionCoordinator;
  readonly pins: Pins;
  readonly readCuts: CutCoordinator;
  readonly admission: AdmissionController;
  readonly keyspaces: HostedKeyspaces;
  readonly restoreGate: RestoreGate;
  readonly #addKvService: (server: RpcServer) => void;
  readonly #context: RegionContext;
  /** The first log frame of this incarnation. PD uses it to detect a stale disk. */
  readonly logEnd: number;
  /** Why PD wants reads to avoid this store; empty if it does not. */
  slowCause = "";
  #host: RaftHost | undefined;
  #copies: CopiedCounters | undefined;
  #isClosing = false;

  constructor(parts: EngineParts) {
    const { options, overlay, limits } = parts;
    this.#parts = parts;
    this.counters = parts.counters;
    const { heapLimitBytes = Infinity } = options;
    this.admission = new AdmissionController({ ...options.env, heapLimitBytes });
    this.logEnd = this.durableFrame() + 1;
    const isClosing = (): boolean => this.#isClosing;
    this.#tasks = new BackgroundTasks(parts, this.#table, {
      host: () => this.host,
      isClosing,
      isRestoring: () => this.restoreGate.isClosedByPd,
      onGone: (regionId) => {
        this.keyspaces.forget(this.internal(regionId));
        this.#tasks.expiryIndexes.drop(regionId);
        this.#table.delete(regionId);
      },
    });
    this.sizeChecker = this.#tasks.sizeChecker;
    this.usageMeter = this.#tasks.usageMeter;
    this.writeThrottle = new WriteThrottle({
      env: options.env,
      headroomBytes: () => overlay.headroomBytes,
      regionLimit: () => this.sizeChecker.limit,
    });
    this.merges = this.#tasks.merges;
    this.transactions = this.#tasks.transactions;
    this.comparisons = this.#tasks.comparisons;
    this.hotRanges = new HotRanges(options.env.clock);
    this.changeLogs = new ChangeLogs({ env: options.env, kv: options.kv, overlay, limits });
    this.pins = new Pins(options.env);
    this.readCuts = new CutCoordinator(
      options,
      new CutParticipant(options.env.scheduler, this.#table.regions, this.pins),
    );
    this.#addKvService = createKvService(this, options, parts.replies);
    this.restoreGate = new RestoreGate(overlay);
    this.keyspaces = new HostedKeyspaces(options, this.#table.ranges, this.admission, {
      diskTimes: parts.counters,
      slowCalls: parts.counters.slowCalls,
      isFenced: () => this.isFenced || this.restoreGate.awaitsCheck,
      isRestoring: () => this.restoreGate.isClosed,
      restoreEpochs: () => this.restoreGate.restoreEpochs,
      slowCause: () => this.slowCause,
      featureLevel: () => this.featureLevel,
    });
    // The context copies `changeLogs`, `hotRanges`, `pins` and `keyspaces`, so they must be set by now.
    this.#context = createRegionContext(parts, this.#table, this.#tasks, this);
    this.lifecycle = new PeerLifecycle(parts, this.#table, this.#tasks, this.#context, isClosing);
    this.#cuts = new CutService(options, this.#context, this.#table.regions, this.restoreGate);
  }

  get storeId(): number {
    return this.#parts.options.storeId;
  }

  get host(): RaftHost {
    if (this.#host === undefined) throw new RheaError("SHUTTING_DOWN", "the engine has no raft host yet");
    return this.#host;
  }

  /** Whether the cluster is not the primary, judged by one region. It only chooses the message for a closed gate. */
  get isFenced(): boolean {
    const [region] = this.#table.regions.values();
    return region?.isFenced ?? false;
  }

  /** Whether a region that has started from copied files may still need its counters raised. */
  get isCopyUnresolved(): boolean {
    return this.#copies?.isUnresolved === true;
  }

  get featureLevel(): number {
    return this.#parts.level.level;
  }

  raiseFeatureLevel(level: number): Promise<void> {
    return this.#parts.level.raise(level);
  }

  get overlayBytes(): number {
    return this.#parts.overlay.bytes;
  }

  get isClosing(): boolean {
    return this.#isClosing;
  }

  /**
   * Restores the peers from disk. Called once, before the host starts. The sample, retained data, changelogs and expiry
   * indexes load first, because peers use them as they start. Pending clears start after the peers, or their ranges
   * would look unowned.
   */
  async recover(host: RaftHost, plan: readonly StartupAction[]): Promise<void> {
    this.#host = host;
    await this.#parts.sample.load(this.#parts.options.kv);
    await this.#tasks.retention.load();
    await this.changeLogs.load();
    await this.#tasks.expiryIndexes.load();
    await restorePeers({ parts: this.#parts, table: this.#table, tasks: this.#tasks, lifecycle: this.lifecycle }, plan);
    this.#tasks.retention.clears.start();
    const { env, hasClients = true } = this.#parts.options;
    const store = { ...env, host, gate: this.restoreGate, regions: () => this.internals() };
    if (hasClients) this.restoreGate.copies = this.#copies = new CopiedCounters(store);
    for (const initial of this.#parts.options.initialRegions ?? []) {
      if (this.#table.regions.has(initial.regionId) || this.#parts.log.group(initial.regionId) !== undefined) continue;
      await this.createRegion(initial);
    }
    this.keyspaces.removeStaleIndexes();
    await this.#tasks.start(() => {
      this.#context.largeResults.trim();
      this.#cuts.tick();
      this.pins.expire();
      this.changeLogs.tick(() => this.#table.ranges.sorted(), this.#tasks.isShortOfSpace);
    });
  }

  /** Whether a working replica on this store applies the log of the region with this latin1 key. */
  hasReplica(key: string): boolean {
    const region = this.#table.ranges.find(key);
    return region?.state === "live" && !region.hasLeft && region.fault === undefined;
  }

  regions(): RegionHandle[] {
    return this.#table.ranges
      .sorted()
      .filter((region) => region.state === "live" || region.state === "awaiting")
      .map((region) => this.#table.handle(region));
  }

  region(regionId: number): RegionHandle | undefined {
    const region = this.#table.regions.get(regionId);
    return region === undefined || region.state === "destroyed" ? undefined : this.#table.handle(region);
  }

  /** The region itself, for this package's services. */
  internal(regionId: number): Region | undefined {
    return this.#table.regions.get(regionId);
  }

  internals(): Iterable<Region> {
    return this.#table.regions.values();
  }

  /**
   * Whether this store holds or ever held a region, tombstones included (so the cluster may have acknowledged writes).
   * It never becomes false again.
   */
  hasHistory(): boolean {
    return this.#table.regions.size > 0 || Array.from(this.#parts.log.groups()).length > 0;
  }

  /** Every peer that this store's log knows, whatever its role or state. */
  heldPeers(): HeldPeer[] {
    return listHeldPeers(this.#table.regions.values(), this.#table.orphans.values());
  }

  /** Peers that are not durably destroyed yet, including removed peers that still vote. */
  get peerCount(): number {
    return this.#table.regions.size + this.#table.orphans.size;
  }

  /** Approximate memory of client sessions and their cached results. */
  get sessionBytes(): number {
    return [...this.#table.regions.values()].reduce(
      (sum, { sessions }) => sum + sessions.bytes,
      this.#context.largeResults.bytes,
    );
  }

  get idempotencyKeyBytes(): number {
    return [...this.#table.regions.values()].reduce((sum, { sessions }) => sum + sessions.keys.bytes, 0);
  }

  get overlayCounts(): Pick<Overlay, "batches" | "fullCycles"> {
    return this.#parts.overlay;
  }

  get pendingClears(): number {
    return this.#tasks.retention.clears.size;
  }

  /** Undefined with the memory engine. */
  get spaceUsage(): SpaceUsage | undefined {
    return this.#parts.options.kv.reclaimer?.usage();
  }

  get rangeTombstones(): number {
    return this.#tasks.tombstones.count;
  }

  /** The retained data of removed peers, which `rheactl kept` manages. */
  get retained(): RetainedData {
    return this.#tasks.retention.retained;
  }

  /** Why writes are refused or stalled at this moment. */
  busyReasons(): BusyReason[] {
    return this.#tasks.busyReasons();
  }

  get reserveBytes(): number {
    return this.#parts.limits.reserveBytes;
  }

  /** Sums over all regions since the start, also those that have left. They never fall. */
  totals(): LoadCounts {
    return this.#table.totals();
  }

  faults(): RegionFault[] {
    return listFaults(this.#table.regions.values(), this.#table.orphans.values());
  }

  wasDestroyed(regionId: number): boolean {
    return this.#parts.log.group(regionId)?.lifecycle.state === "destroyed";
  }

  addServices(server: RpcServer): void {
    this.host.addServices(server, { membersBy: "the placement driver (rheactl add-peer, remove-peer)" });
    this.#addKvService(server);
    addReclaimService(server, this.#parts.overlay, this.#parts.options);
    addRetentionService(server, this.retained, this.#parts.options);
    addVerifyService(server, this.comparisons);
    this.merges.addService(server);
    this.transactions.router.addService(server);
    this.readCuts.addService(server);
    this.#cuts.addService(server);
    this.keyspaces.all.addService(server);
    this.#context.procedures.addService(server);
  }

  createRegion(initial: InitialRegion): Promise<RegionHandle> {
    return this.lifecycle.createRegion(initial);
  }

  destroyPeer(regionId: number, peerId: number, proof: RegionDescriptor): Promise<boolean> {
    return this.lifecycle.destroyPeer(regionId, peerId, proof);
  }

  /**
   * The frame to report to PD. It stays fixed until this process takes part in raft, or a stale disk would look
   * current.
   */
  durableFrame(): number {
    return this.#parts.durableFrame() ?? 0;
  }

  readonly recoveryParts = () => ({ log: this.#parts.log, destroyer: this.#tasks.destroyer });

  logStats(): LogStats {
    return this.#parts.log.stats();
  }

  /**
   * Stops background work and raft before the last flush, so that the flush includes all that was applied. The log
   * closes last, because a flush waits for it.
   */
  async close(): Promise<void> {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#copies?.close();
    this.keyspaces.close();
    this.readCuts.close();
    this.pins.expire(0);
    // In reverse order. Steps fail on a damaged engine, whose store starts over in this process.
    const closers = new Closers();
    closers.keep(this.#parts.log);
    closers.add(() => this.#parts.overlay.flush());
    closers.keep(this.#tasks.tombstones);
    closers.add(() => this.#host?.close());
    closers.add(() => {
      for (const region of this.#table.regions.values())
        region.failPending(new RheaError("SHUTTING_DOWN", `store ${this.storeId} is shutting down`));
    });
    for (const part of [this.changeLogs, this.#cuts, this.#tasks]) closers.keep(part);
    await closers.close();
  }
}
