/** All regions of a store on one log, one raft host and one key-value engine: their lives from creation to destruction. */
import { RheaError, toLatin1, type RpcServer } from "@rhea/common";
import { AdmissionController } from "@rhea/common/admission";
import { PeerRole } from "@rhea/proto";
import type { LogStats, RaftHost, UnknownPeerMessage } from "@rhea/raft";
import { CutService } from "../backup/cut-service.js";
import { TrackingBudget } from "../backup/tracking-budget.js";
import { ChangeLogs } from "../changelog/change-logs.js";
import { Sweeper } from "../expiry/sweeper.js";
import { raftPeersOf, type RegionDescriptor } from "../format/descriptor.js";
import { regionKey } from "../format/keys.js";
import { GivenUp } from "../kept/given-up.js";
import type { KeptData } from "../kept/kept-data.js";
import { addKeptService } from "../kept/kept-service.js";
import { HostedKeyspaces } from "../keyspaces/hosted-keyspaces.js";
import { holdersAndHeirs } from "../merge/claims.js";
import { Merges } from "../merge/merges.js";
import type { Overlay } from "../overlay/overlay.js";
import { Procedures } from "../procedures/procedures.js";
import { HotRanges } from "../region/hot-ranges.js";
import type { LoadCounts } from "../region/load.js";
import { createRegionMachine } from "../region/region-machine.js";
import { Region, type ChildPlan, type RegionContext, type StoredRegion } from "../region/region.js";
import { FIRST_INDEX, FIRST_TERM } from "../region/split.js";
import { createKvService } from "../service/kv-service.js";
import { LargeResults } from "../sessions/large-results.js";
import { RangeDeletions } from "../region/range-deletions.js";
import { RewriteBudget } from "../sessions/rewrite-budget.js";
import { Comparisons } from "../verify/comparisons.js";
import { FixedStates } from "../verify/fixed-states.js";
import { addVerifyService } from "../verify/verify-service.js";
import type { InitialRegion, RegionFault, RegionHandle, StoreEngine } from "./api.js";
import { Chores, expireSessions } from "./chores.js";
import type { EngineCounters } from "./counters.js";
import { DiskRoom } from "./disk-room.js";
import { SpaceWatch } from "./disk-space.js";
import type { EngineParts } from "./engine-parts.js";
import { awaitingState, initialState } from "./initial-region.js";
import { PeerEnds } from "./peer-ends.js";
import { RangeIndex } from "./range-index.js";
import { RestoreGate } from "./restore-gate.js";
import { peerFault, type Recovery } from "./recovery.js";
import { createRegionHandle } from "./region-handle.js";
import { SizeMeter } from "./size-meter.js";
import { BUSY_REASONS, NO_LOAD, listFaults, listHeldPeers, listUnsure, sumLoads } from "./summaries.js";
import type { BusyReason, HeldPeer } from "./summaries.js";
import { Waves } from "../region/waves.js";

const METER_INTERVAL_MS = 1_000;
/** Kept data go early while less than this many times the reserve is free: before writes are refused. */
const SHORT_OF_SPACE = 2;

/** The engine. Made by `openStoreEngine`, which also gives it its host. */
export class StoreEngineCore implements StoreEngine {
  readonly #parts: EngineParts;
  readonly #regions = new Map<number, Region>();
  readonly #handles = new WeakMap<Region, RegionHandle>();
  /** Groups that do not run and have no records here. */
  readonly #orphans = new Map<number, RegionFault>();
  readonly #ranges = new RangeIndex<Region>();
  readonly #room: DiskRoom;
  readonly #space: SpaceWatch;
  readonly #givenUp: GivenUp;
  readonly #ends: PeerEnds;
  readonly counters: EngineCounters;
  readonly meter: SizeMeter;
  readonly hotRanges: HotRanges;
  readonly #sweeper: Sweeper;
  readonly #chores = new Chores();
  readonly changeLogs: ChangeLogs;
  readonly #fixedStates: FixedStates;
  readonly #cuts: CutService;
  readonly comparisons: Comparisons;
  readonly merges: Merges;
  readonly admission: AdmissionController;
  readonly keyspaces: HostedKeyspaces;
  readonly restoreGate: RestoreGate;
  readonly #addKvService: (server: RpcServer) => void;
  readonly #context: RegionContext;
  /** The first frame that this incarnation writes: its disk was that new when it started. */
  readonly logEnd: number;
  #host: RaftHost | undefined;
  #isClosing = false;
  /** What the peers that have ended read and wrote. */
  #formerLoad = NO_LOAD;

  constructor(parts: EngineParts) {
    const { options, overlay, limits, fatal } = parts;
    this.#parts = parts;
    this.counters = parts.counters;
    this.admission = new AdmissionController({ ...options.env, heapLimitBytes: options.heapLimitBytes ?? Infinity });
    this.logEnd = this.durableFrame() + 1;
    this.#room = new DiskRoom(options.env.disk);
    this.#givenUp = new GivenUp({
      env: options.env,
      clusterId: options.clusterId,
      storeId: options.storeId,
      kv: options.kv,
      overlay,
      onFailed: fatal,
      directory: options.keptDirectory ?? `${options.snapshotDirectory}-kept`,
      keepMs: limits.keepMs,
      room: this.#room,
      reserveBytes: limits.reserveBytes,
      liveRegions: (range) =>
        this.#ranges.overlapping(range).flatMap(({ state, descriptor }) => (state === "live" ? [descriptor] : [])),
      unsureRegions: () => listUnsure(this.host.waitingGroups(), this.#regions.values()),
      resolveStore: (storeId) => options.resolveStore(storeId),
      allStores: () => (options.storeBook?.() ?? []).map(({ storeId }) => storeId ?? 0),
    });
    this.#ends = new PeerEnds({
      options,
      log: parts.log,
      overlay,
      fatal,
      ranges: this.#ranges,
      givenUp: this.#givenUp,
      host: () => this.host,
      isClosing: () => this.#isClosing,
      onGone: (regionId) => this.#forget(regionId),
    });
    const held = { ends: this.#ends, ranges: this.#ranges, regions: this.#regions, orphans: this.#orphans };
    this.merges = new Merges({ ...parts, ...held, isClosing: () => this.#isClosing });
    this.#space = new SpaceWatch({
      env: options.env,
      reserveBytes: limits.reserveBytes,
      directories: [options.logDirectory, options.snapshotDirectory],
      onMeasured: (free, isFilling) => this.#givenUp.tick(free < SHORT_OF_SPACE * limits.reserveBytes, isFilling),
      onChanged: (space) => this.host.setDiskSpace(space),
    });
    this.#fixedStates = new FixedStates(options.env);
    this.meter = new SizeMeter(options.env);
    this.hotRanges = new HotRanges(options.env.clock);
    this.#sweeper = new Sweeper(options.env);
    this.changeLogs = new ChangeLogs({ env: options.env, kv: options.kv, overlay, limits });
    this.#addKvService = createKvService(this, options, parts.replies);
    this.restoreGate = new RestoreGate(overlay);
    this.keyspaces = new HostedKeyspaces(options, this.#ranges, this.admission, {
      diskTimes: parts.counters,
      isRestoring: () => this.restoreGate.isClosed,
      featureLevel: () => this.featureLevel,
    });
    this.#context = this.#createContext();
    this.#cuts = new CutService(options, this.#context, this.#regions, this.restoreGate);
    this.comparisons = new Comparisons({
      env: options.env,
      clusterId: options.clusterId,
      storeId: options.storeId,
      states: this.#fixedStates,
      intervalMs: options.compareIntervalMs ?? 0,
      resolveStore: (storeId) => options.resolveStore(storeId),
      region: (regionId) => this.#regions.get(regionId),
      regions: () => this.#regions.values(),
      isBusy: () => this.busyReasons().length > 0,
    });
  }

  get storeId(): number {
    return this.#parts.options.storeId;
  }

  get host(): RaftHost {
    if (this.#host === undefined) throw new RheaError("SHUTTING_DOWN", "the engine has no raft host yet");
    return this.#host;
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

  /** Takes up what the disk holds. Called once, before the host starts. */
  async recover(host: RaftHost, plan: readonly Recovery[]): Promise<void> {
    this.#host = host;
    await this.#givenUp.load();
    await this.changeLogs.load();
    const starts: ((() => void) | undefined)[] = [];
    for (const recovery of plan) starts.push(await this.#recover(recovery));
    const claims = [...this.#regions.values()].filter(({ state }) => state === "awaiting");
    const lapsed = this.#ranges.release(claims, (claim, { state }) => state === "live" || this.#ends.hasNothing(claim));
    for (const claim of lapsed) claim.unfinished = undefined; // nothing has landed there, so its end clears nothing
    for (const start of starts) start?.();
    this.#givenUp.clears.start();
    for (const initial of this.#parts.options.initialRegions ?? []) {
      if (this.#regions.has(initial.regionId) || this.#parts.log.group(initial.regionId) !== undefined) continue;
      await this.createRegion(initial);
    }
    await this.#space.check().catch(this.#warnUnmeasured); // before the first write: a second is long for a disk that is all but full
    this.#meterLater();
    this.comparisons.start();
  }

  regions(): RegionHandle[] {
    return this.#ranges
      .sorted()
      .filter((region) => region.state === "live" || region.state === "awaiting")
      .map((region) => this.#handle(region));
  }

  region(regionId: number): RegionHandle | undefined {
    const region = this.#regions.get(regionId);
    return region === undefined || region.state === "destroyed" ? undefined : this.#handle(region);
  }

  /** The region itself, for this package's services. */
  internal(regionId: number): Region | undefined {
    return this.#regions.get(regionId);
  }

  internals(): Iterable<Region> {
    return this.#regions.values();
  }

  /**
   * Whether this store holds or ever held a region, tombstones included: acknowledged writes may be in it, or where its peers went. It never
   * becomes false again.
   */
  hasHistory(): boolean {
    return this.#regions.size > 0 || Array.from(this.#parts.log.groups()).length > 0;
  }

  /** Every peer that this store's log knows, whatever its role or state. */
  heldPeers(): HeldPeer[] {
    return listHeldPeers(this.#regions.values(), this.#orphans.values());
  }

  /** Peers whose end is not on disk yet, with what is kept of them: those that were removed and keep their vote are among them. */
  get peerCount(): number {
    return this.#regions.size + this.#orphans.size;
  }

  /** Memory that remembered commands and their results take, about. */
  get sessionBytes(): number {
    return [...this.#regions.values()].reduce(
      (sum, { sessions }) => sum + sessions.bytes,
      this.#context.largeResults.bytes,
    );
  }

  get overlayCounts(): Pick<Overlay, "batches" | "fullTurns"> {
    return this.#parts.overlay;
  }

  get pendingClears(): number {
    return this.#givenUp.clears.size;
  }

  /** Data of peers that ended here, kept for a while. */
  get kept(): KeptData {
    return this.#givenUp.kept;
  }

  /** Why writes are refused or stand still at this moment. */
  busyReasons(): BusyReason[] {
    const { isDiskStalled } = this.host.stats();
    const [isShort, isBehind] = [this.#space.space !== "enough", this.#parts.overlay.isFull];
    const holds = { disk_space: isShort, disk_stalled: isDiskStalled, engine_behind: isBehind };
    return BUSY_REASONS.filter((reason) => holds[reason]);
  }

  /** Sums over all regions since the start, also those that have left. They never fall. */
  totals(): LoadCounts {
    return sumLoads(this.#formerLoad, this.#regions.values());
  }

  #forget(regionId: number): void {
    this.keyspaces.forget(this.#regions.get(regionId));
    this.#formerLoad = sumLoads(this.#formerLoad, [this.#regions.get(regionId)]);
    this.#regions.delete(regionId);
  }

  faults(): RegionFault[] {
    return listFaults(this.#regions.values(), this.#orphans.values());
  }

  wasDestroyed(regionId: number): boolean {
    return this.#parts.log.group(regionId)?.lifecycle.state === "destroyed";
  }

  addServices(server: RpcServer): void {
    this.host.addServices(server, { membersBy: "the placement driver (rheactl add-peer, remove-peer)" });
    this.#addKvService(server);
    addKeptService(server, this.kept, this.#parts.options);
    addVerifyService(server, this.comparisons);
    this.merges.addService(server);
    this.#cuts.addService(server);
    this.keyspaces.all.addService(server);
    this.#context.procedures.addService(server);
  }

  async createRegion(initial: InitialRegion): Promise<RegionHandle> {
    const known = this.#parts.log.group(initial.regionId);
    if (this.#regions.has(initial.regionId) || known !== undefined) {
      throw new RheaError("ALREADY_EXISTS", `region ${initial.regionId} is or was on store ${this.storeId}`);
    }
    const state = initialState(initial, this.storeId);
    const { descriptor } = state.record;
    await this.kept.vacate(descriptor);
    const [owner] = this.#ranges.overlapping(descriptor);
    if (owner !== undefined) {
      throw new RheaError(
        "OPERATION_REFUSED",
        `region ${initial.regionId} cannot begin on store ${this.storeId}: region ${owner.regionId} has keys of its range there`,
        { details: { regionId: initial.regionId } },
      );
    }
    const region = this.#register(state);
    region.markRecordDirty();
    await this.#parts.overlay.flush();
    this.#start(region, initial.voters.length === 1, true);
    return this.#handle(region);
  }

  async destroyPeer(regionId: number, peerId: number, proof: RegionDescriptor): Promise<boolean> {
    if (proof.regionId !== regionId || proof.peers.some((peer) => peer.peerId === peerId)) return false;
    const orphan = this.#orphans.get(regionId);
    if (orphan?.peerId === peerId) {
      await this.#ends.appendTombstone(regionId, peerId, proof.epoch);
      this.#orphans.delete(regionId);
      return true;
    }
    const region = this.#regions.get(regionId);
    if (region?.peerId !== peerId || proof.epoch.confVer <= region.descriptor.epoch.confVer) return false;
    return this.#ends.endIfRemoved(
      region,
      proof.epoch,
      proof.peers.map(({ storeId }) => storeId),
    );
  }

  durableFrame(): number {
    return this.#parts.durableFrame() ?? 0;
  }

  readonly recoveryParts = () => ({ log: this.#parts.log, ends: this.#ends });

  logStats(): LogStats {
    return this.#parts.log.stats();
  }

  async close(): Promise<void> {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.meter.close();
    this.keyspaces.close();
    await this.#givenUp.close();
    this.comparisons.close();
    await this.#fixedStates.close();
    await this.#cuts.close();
    await this.changeLogs.close();
    for (const region of this.#regions.values()) {
      region.failPending(new RheaError("SHUTTING_DOWN", `store ${this.storeId} is shutting down`));
    }
    await this.host.close();
    await this.#parts.overlay.flush();
    await this.#parts.log.close();
  }

  /** A store has one peer of a region: a message to a newer one says that the one here was removed. It may come with every heartbeat. */
  onNewerPeer({ groupId, toPeer, epoch, fromStore }: UnknownPeerMessage): void {
    const present = this.#regions.get(groupId);
    if (present === undefined || toPeer <= present.peerId || epoch.confVer <= present.descriptor.epoch.confVer) return;
    this.#parts.options.env.scheduler.nextTurn(() =>
      this.#ends.inBackground(this.#ends.endIfRemoved(present, epoch, [fromStore])),
    );
  }

  /** Judges a message to a peer that is not here; only an initial one, for a free range, above any tombstone, makes it. */
  onUnknownPeer(message: UnknownPeerMessage): void {
    const { groupId, toPeer, epoch } = message;
    const present = this.#regions.get(groupId);
    if (present !== undefined) {
      this.onNewerPeer(message);
      return;
    }
    const lifecycle = this.#parts.log.group(groupId)?.lifecycle;
    if (lifecycle !== undefined && (lifecycle.state !== "destroyed" || lifecycle.peerId >= toPeer)) return;
    if (this.#isClosing || this.#orphans.has(groupId)) return;
    const range = { start: toLatin1(message.startKey), end: toLatin1(message.endKey) };
    const inTheWay = holdersAndHeirs(this.#ranges, range);
    for (const other of inTheWay.filter(({ descriptor }) => descriptor.epoch.version < epoch.version)) {
      this.#ends.inBackground(this.#ends.endIfOutdated(other));
      this.merges.leftovers.onInTheWay(other);
    }
    if (inTheWay.length > 0) return;
    const peers = [{ peerId: toPeer, storeId: this.storeId, role: PeerRole.LEARNER }];
    const region = this.#register(awaitingState({ regionId: groupId, ...range, epoch, peers }, toPeer));
    region.markRecordDirty();
    this.#start(region, false, false);
    // While the snapshot travels: it waits for this when it lands.
    this.kept.vacate(range).catch(() => undefined);
  }

  /** Returns what starts the region. Not before all are registered: none may take another's range. */
  async #recover(recovery: Recovery): Promise<(() => void) | undefined> {
    const { logger } = this.#parts.options.env;
    switch (recovery.kind) {
      case "start":
      case "startAnew": {
        const region = this.#register(recovery.stored);
        if (recovery.kind === "start") region.unfinished = recovery.unfinished ?? region.unfinished;
        return () => this.#start(region, false, recovery.kind === "startAnew");
      }
      case "await": {
        const { regionId, peerId } = recovery;
        // Without a record the claimed range is unknown: it is not in the index, and the snapshot is checked when it comes.
        const unknown = { regionId, start: "", end: "", epoch: { confVer: 0, version: 0 }, peers: [] };
        const stored = recovery.stored ?? awaitingState(unknown, peerId);
        const hasClaim = recovery.stored !== undefined;
        const region = this.#register(stored, hasClaim);
        if (hasClaim && this.#parts.log.group(regionId)?.pendingInstall !== undefined) region.unfinished = "snapshot";
        return () => this.#start(region, false, false);
      }
      case "finishDestroy":
        await this.#ends.forget(
          this.#register(recovery.stored),
          recovery.stored.record.awaitingSnapshot ? "landed" : "own",
        );
        return undefined;
      case "drop":
        this.#parts.overlay.put(regionKey(recovery.stored.record.descriptor.regionId), undefined);
        return undefined;
      case "fault": {
        const { regionId, error } = recovery.group;
        logger.log("error", error.message, { regionId, code: error.code });
        if (recovery.condemn) {
          await this.#parts.log.append([{ kind: "condemned", groupId: regionId, reason: error.message }]);
        }
        if (recovery.stored === undefined) this.#orphans.set(regionId, recovery.group);
        else this.#register(recovery.stored).fault = error;
        return undefined;
      }
    }
  }

  #register(stored: StoredRegion, hasRange = true): Region {
    const region = new Region(this.#context, stored);
    this.#regions.set(region.regionId, region);
    if (hasRange) this.#ranges.add(region);
    return region;
  }

  #start(region: Region, campaignAtOnce: boolean, startsLog: boolean): void {
    const options = {
      groupId: region.regionId,
      peerId: region.peerId,
      stateMachine: createRegionMachine(region),
      applied: region.appliedIndex,
      appliedTerm: region.appliedTerm,
      confState: region.confState,
      peers: region.state === "live" ? raftPeersOf(region.descriptor) : [],
      campaignAtOnce,
    };
    const start = startsLog ? { index: FIRST_INDEX, term: FIRST_TERM } : undefined;
    try {
      region.node = this.host.createGroup(options, start);
    } catch (error) {
      region.reportFault(RheaError.from(error));
    }
    this.meter.note(region);
    // Without its record the peer does not know since when it was a member, and claims nothing either.
    const isDoubtful = region.state === "awaiting" && region.descriptor.epoch.confVer > 0;
    if (isDoubtful || region.hasLeft) this.#ends.inBackground(this.#ends.endIdle(region));
    this.#context.onChanged(region);
  }

  #mayCreateChild({ descriptor, peerId }: ChildPlan): boolean {
    const { regionId } = descriptor;
    if (this.#regions.has(regionId) || this.#orphans.has(regionId)) return false;
    const lifecycle = this.#parts.log.group(regionId)?.lifecycle;
    return lifecycle === undefined || (lifecycle.state === "destroyed" && lifecycle.peerId < peerId);
  }

  #createContext(): RegionContext {
    const { options, limits, overlay } = this.#parts;
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the context's getter outlives the constructor
    const engine = this;
    return {
      env: options.env,
      storeId: options.storeId,
      limits,
      kv: options.kv,
      overlay,
      ranges: this.#ranges,
      writeWaves: new Waves(options.env.scheduler),
      readWaves: new Waves(options.env.scheduler),
      room: this.#room,
      fixedStates: this.#fixedStates,
      changeLogs: this.changeLogs,
      trackingBudget: new TrackingBudget(),
      hotRanges: this.hotRanges,
      merges: this.merges,
      keyspaces: this.keyspaces,
      largeResults: new LargeResults(options.env.clock),
      rangeDeletions: new RangeDeletions(),
      procedures: new Procedures(options),
      rewrites: new RewriteBudget(options.env.clock),
      get host() {
        return engine.host;
      },
      isShortOfSpace: (regionId) => engine.#space.space !== "enough" || engine.host.isShortOfSpace(regionId),
      get featureLevel() {
        return engine.featureLevel;
      },
      // It fails only if the key-value engine does, which stops the process.
      onFeatureLevel: (level) => void engine.raiseFeatureLevel(level).catch(() => undefined),
      clientAddress: (storeId) => options.clientAddress?.(storeId) ?? options.resolveStore(storeId),
      mayCreateChild: (plan) => this.#mayCreateChild(plan),
      startChild: (child, campaign) => {
        this.#regions.set(child.regionId, child);
        this.#start(child, campaign, true);
      },
      keep: (stored, reason) => this.kept.keep(stored, reason),
      vacate: (range) => this.kept.vacate(range),
      destroyRemoved: (region) => this.#ends.leave(region),
      onSnapshotApplied: () => this.counters.snapshotsApplied++,
      onLeadership: (region, isLeader, term) => {
        if (isLeader) this.counters.electionsWon++;
        options.onRegionLeadership?.(region.regionId, isLeader, term);
        this.#context.onChanged(region);
      },
      onChanged: (region) => {
        this.#chores.add(region);
        void this.merges.look(region);
        this.keyspaces.look(region);
        options.onRegionChanged?.(region.regionId);
      },
      onStored: (region) => {
        this.#chores.add(region);
        this.meter.note(region);
      },
      onFault: (region, error) => this.#onFault(region, error),
      condemn: (region, reason) => this.#condemn(region, reason),
      onApplied: (commands) => {
        this.counters.entriesApplied++;
        this.counters.commandsApplied += commands;
      },
    };
  }

  #onFault(region: Region, error: RheaError): void {
    this.#parts.options.env.logger.log("error", error.message, { regionId: region.regionId, code: error.code });
    if (error.code === "DISK_FAILED") this.#parts.fatal(error);
    this.keyspaces.look(region);
    this.#parts.options.onRegionChanged?.(region.regionId);
  }

  #condemn(region: Region, reason: string): RheaError {
    const { regionId } = region;
    const error = peerFault(regionId, reason);
    region.reportFault(error);
    // By then the group has failed with what it was applying: nothing else of it goes to the log. A process that stops before meets the entry again.
    this.#parts.options.env.scheduler.nextTurn(() => {
      if (this.#isClosing) return;
      this.#ends.inBackground(this.#parts.log.append([{ kind: "condemned", groupId: regionId, reason }]));
    });
    return error;
  }

  #handle(region: Region): RegionHandle {
    const handle = this.#handles.get(region) ?? createRegionHandle(region);
    this.#handles.set(region, handle);
    return handle;
  }

  readonly #warnUnmeasured = (error: unknown): void => {
    this.#parts.options.env.logger.log("warn", "could not collect store statistics", { error: String(error) });
  };

  #meterLater(): void {
    const { env } = this.#parts.options;
    env.scheduler.setTimer(METER_INTERVAL_MS, () => {
      if (this.#isClosing) return;
      const regions = this.#chores.take();
      Promise.all([this.meter.tick(), this.#space.check()]).catch(this.#warnUnmeasured);
      this.#context.largeResults.trim();
      expireSessions(regions, this.#parts.limits.sessionMs, env.clock.wallMs());
      this.merges.tick(regions);
      this.#sweeper.tick(regions);
      this.#cuts.tick();
      this.changeLogs.tick(() => this.#ranges.sorted(), this.#space.space !== "enough");
      this.#meterLater();
    });
  }
}
