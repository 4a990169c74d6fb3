/** The working PD leader: model, operations, sessions and planner tied together. All methods run on the event loop and do not wait, unless they return a promise. */
import { RheaError, seldomLogger, type Logger, type TimerHandle } from "@rhea/common";
import { CLUSTER_SETTINGS } from "@rhea/proto";
import type { ClusterConfig, ErrorInit, RegionStats, StoreInit, StoreLearnersInit, StoreToPd } from "@rhea/proto";
import {
  createCluster,
  fitWritten,
  mergeSettings,
  mergeUpdates,
  peerById,
  pinsToProto,
  regionFromProto,
  regionToProto,
  settingsToProto,
  stateForWire,
  storeForAll,
  storeToProto,
  type Cluster,
  type ClusterSettings,
  type RegionDescriptor,
  type RegionView,
  type StoreIdentity,
  type StoreIntent,
  type StoreView,
} from "../cluster/index.js";
import { MemberKeeper } from "../members/index.js";
import { IdSource, WriteBehind, type PersistedState, type Records } from "../metadata/index.js";
import { childrenOf, OperationTable, type OperationView } from "../operations/index.js";
import { builtInHandlers, HeartbeatPipeline } from "../pipeline/index.js";
import { PluginRunner } from "../plugins/index.js";
import { emptinessDoubt, pinChanges, voteDoubt, type PinChange } from "../schedule/index.js";
import { TimestampOracle } from "../timestamps/index.js";
import type { CoordinatorOptions } from "./coordinator-options.js";
import { FeatureLevel } from "./feature-level.js";
import { HeldPeerClaims } from "./held-peer-claims.js";
import { requireAdmissible, requireLevel } from "./identity-rules.js";
import { KeyspacePlacer } from "./keyspace-placer.js";
import { takeBack } from "./left-behind.js";
import { Planner } from "./planner.js";
import { RecordsLoss } from "./records-loss.js";
import { RestoreGate } from "./restore-gate.js";
import { SessionTable, type Listener, type SessionStream } from "./sessions.js";
import { StoreChanges } from "./store-changes.js";

/** The length of a store's log is written down this often at most. */
const KEEP_FRAME_MS = 3_000;

const TICK_MS = 500;

/** The keeper of PD's members, for the coordinator of the cluster to which PD belongs. */
function keepMembers(host: Coordinator, options: CoordinatorOptions): MemberKeeper {
  const { persisted, records, guests } = options;
  return new MemberKeeper({
    ...options,
    records: persisted.members,
    save: (record) => records.saveMember(record),
    allocateId: () => host.ids.allocate(1),
    featureLevel: () => Math.max(host.requiredLevel(), guests?.()?.requiredLevel() ?? 0),
    onChanged: () => {
      const members = host.members.list();
      for (const { sessions } of [host, ...(guests?.()?.coordinators() ?? [])]) sessions.broadcastMembers(members);
    },
  });
}

/** The leader's engine. Made when leadership is confirmed and everything is loaded; closed when it ends. */
export class Coordinator {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly sessions: SessionTable;
  readonly planner: Planner;
  readonly keyspaces: KeyspacePlacer;
  readonly plugins: PluginRunner;
  readonly pipeline: HeartbeatPipeline;
  readonly ids: IdSource;
  readonly timestamps: TimestampOracle;
  readonly records: Records;
  readonly writeBehind: WriteBehind;
  readonly members: MemberKeeper;
  readonly loss: RecordsLoss;
  readonly restoreGate: RestoreGate;
  readonly clusterId: number;
  readonly logger: Logger;
  readonly leadingSinceMs: number;
  /** Region reports by how they ended. */
  readonly counters = { reports: 0, refused: 0 };
  isBootstrapped: boolean;
  readonly #options: CoordinatorOptions;
  readonly #level: FeatureLevel;
  readonly #claims = new HeldPeerClaims();
  readonly #keptFrames = new Map<number, { readonly logFrame: number; readonly atMs: number }>();
  readonly #storeChanges = new StoreChanges();
  readonly #tombstoning = new Set<number>();
  /** Stores whose record is newer in memory than on disk. */
  readonly #unsaved = new Set<number>();
  #configUpdate: ClusterConfig;
  /** Ends with the newest change of the settings. */
  #configChange: Promise<void> = Promise.resolve();
  #timer: TimerHandle | undefined;
  #isKicked = false;
  #isClosed = false;

  constructor(options: CoordinatorOptions) {
    const { persisted, records, scheduler, logger } = options;
    this.#options = options;
    this.clusterId = options.clusterId;
    this.records = records;
    this.logger = logger;
    const heard = seldomLogger(logger, options.clock); // for what a store's reports can cause
    this.#configUpdate = fitWritten(options.settings, persisted.config);
    this.isBootstrapped = persisted.bootstrap !== undefined;
    const nowMs = (this.leadingSinceMs = this.nowMs());
    this.cluster = createCluster(mergeSettings(options.settings, this.#configUpdate), persisted.featureLevel);
    this.ids = new IdSource(records, persisted.idEnd, logger);
    const onWindow = (endMs: number) => this.sessions.broadcastTimestampsEnd(endMs);
    this.timestamps = new TimestampOracle({ metadata: records.metadata, clock: options.clock, scheduler, onWindow });
    this.writeBehind = new WriteBehind(records, scheduler, logger);
    this.operations = new OperationTable(
      this.cluster,
      (count) => this.ids.take(count),
      (operation) => this.#onOperation(operation),
    );
    this.#level = new FeatureLevel(
      persisted.featureLevel,
      (level) => records.saveFeatureLevel(level),
      () => this.#onLevelRaised(),
      logger,
    );
    this.members = options.hostMembers ?? keepMembers(this, options);
    this.loss = new RecordsLoss({
      clusterId: this.clusterId,
      cluster: this.cluster,
      records,
      ids: this.ids,
      persisted: persisted.loss,
      logger: heard,
      isBootstrapped: () => this.isBootstrapped,
      wallMs: () => options.clock.wallMs(),
      featureLevel: () => this.featureLevel(),
      keepCopies: (survey) => this.#keepCopies(survey),
      wasRebuilt: persisted.bootstrap?.firstRegion === null,
      onChanged: options.onRecordsReplaced,
    });
    this.sessions = new SessionTable(
      scheduler,
      () => this.featureLevel(),
      (storeId) => this.#learnersOf(storeId),
    );
    this.restoreGate = new RestoreGate(this, persisted.bootstrap);
    this.keyspaces = new KeyspacePlacer(this, scheduler);
    this.plugins = new PluginRunner(options.plugins, this.clusterId, heard);
    this.planner = new Planner({
      plugins: this.plugins,
      cluster: this.cluster,
      operations: this.operations,
      logger,
      leadingSinceMs: nowMs,
      isHeld: () => this.loss.holdsScheduling,
      dispatch: (regionId) => this.dispatch(regionId),
    });
    this.pipeline = new HeartbeatPipeline((handler, error) =>
      heard.log("error", "heartbeat handler failed", { handler, error: RheaError.from(error).message }),
    );
    this.#registerHandlers();
    this.#restore(persisted, nowMs);
    this.#setTimer();
  }

  /** Monotonic ms. */
  nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** The feature level in force: all stores and members speak it; it never falls. */
  featureLevel(): number {
    return this.#level.inForce;
  }

  /** What a newcomer must speak: also the level that is about to be in force. */
  requiredLevel(): number {
    return this.#level.required;
  }

  /** The highest level that all of PD's members speak. */
  membersLevel(): number {
    return Math.min(...[...this.members.present(), this.#options.self()].map((one) => Math.max(1, one.featureLevel)));
  }

  /**
   * Registers or renews a store; durable when it resolves. `hasHistory`: it holds or ever held a region. Throws what {@link requireAdmissible} and
   * {@link RecordsLoss.admit} throw.
   */
  async putStore(identity: StoreIdentity, hasHistory = false, logEnd = 0): Promise<void> {
    const { stores } = this.cluster;
    await this.loss.admit(identity, hasHistory);
    const nowMs = this.nowMs();
    requireAdmissible(identity, this.cluster, nowMs, logEnd);
    requireLevel(identity, this.#level.required);
    const known = stores.get(identity.storeId);
    if (known === undefined && !this.ids.wasGivenOut(identity.storeId)) {
      throw new RheaError("INVALID_ARGUMENT", `store id ${identity.storeId} was never allocated: get one from AllocId`);
    }
    const isNewStart = known !== undefined && identity.bootNonce !== known.bootNonce;
    if (known?.diskLost === true) {
      const change = takeBack(known) ?? (isNewStart ? { diskLost: false, diskLostReason: "" } : undefined);
      if (change !== undefined) {
        this.logger.log("warn", "store reported as lost came back with its identity", { storeId: known.storeId });
        stores.setIntent(known.storeId, change);
        this.#unsaved.add(known.storeId);
      }
    }
    const hasChanged = stores.putIdentity(identity, nowMs);
    if (!hasChanged && !this.#unsaved.has(identity.storeId)) return;
    this.#unsaved.add(identity.storeId);
    await this.changeStore(identity.storeId, () => ({}));
    this.#unsaved.delete(identity.storeId);
    this.broadcastStore(identity.storeId);
  }

  /** Opens a store's stream; its identity was admitted by {@link Coordinator.putStore}. */
  openSession(identity: StoreIdentity, stream: SessionStream): void {
    const { storeId, incarnation, bootNonce } = identity;
    const older = this.sessions.get(storeId);
    const isTakenOver = older !== undefined && older.bootNonce !== bootNonce;
    const farewell = isTakenOver
      ? { code: "STALE_IDENTITY", message: `store ${storeId}: a newer process of this store has started` }
      : undefined;
    this.sessions.open({ storeId, incarnation, bootNonce, stream }, farewell);
    this.cluster.stores.setConnected(storeId, true);
    this.cluster.stores.heard(storeId, null, this.nowMs());
    this.sessions.sendStores(storeId, this.addressBook());
    this.sessions.sendConfig(storeId, settingsToProto(this.cluster.settings));
    this.sessions.sendMembers(storeId, this.members.list());
    this.requestPlanning();
  }

  /** Hears a store while PD's records are lost: it is told where the others are, and nothing else. */
  listenTo(identity: StoreIdentity, stream: SessionStream): Listener {
    const { testimonies } = this.loss;
    const speaker = testimonies.open(identity, stream);
    stream.send({ members: this.members.list() });
    return {
      onMessage: (message) => testimonies.hear(speaker, message),
      onClose: () => testimonies.close(speaker),
    };
  }

  /** Notes that a store's stream ended. */
  closeSession(storeId: number, stream: SessionStream): void {
    if (!this.sessions.closed(storeId, stream)) return;
    this.cluster.stores.setConnected(storeId, false);
  }

  /** Takes in one message of a store's open stream. */
  onMessage(storeId: number, message: StoreToPd): void {
    // A late word to an earlier reign may have ids that only the next leader gave out.
    if (this.#isClosed) return;
    const nowMs = this.nowMs();
    const store = this.cluster.stores.get(storeId);
    if (store === undefined || this.loss.isShownBy(storeId, message)) return;
    const hadStats = store.stats !== undefined;
    this.cluster.stores.heard(storeId, message.stats, nowMs, this.cluster.regions.departures(storeId));
    if (store.lifecycle === "tombstone") return;
    for (const result of message.stepResults) this.operations.hold(result, nowMs);
    for (const stats of message.regions) this.onRegionReport(storeId, stats, nowMs);
    for (const result of message.stepResults) this.operations.onStepResult(result, nowMs);
    for (const hot of message.hotRanges) this.planner.splitHot(hot, storeId, nowMs);
    if (message.regions.length > 0) this.keyspaces.wake();
    if (message.fullRound) this.#noteHeldPeers(storeId, message);
    if (message.stats === null) return;
    if (!hadStats) this.requestPlanning();
    this.cluster.regions.noteFollowerReads(message.stats, nowMs);
    for (const { regionId } of message.stats.faults) {
      const region = this.cluster.regions.get(regionId);
      if (region !== undefined && this.planner.check(region, nowMs) !== undefined) this.dispatch(regionId);
    }
  }

  /** Writes down how long a store's log is: after a restart of the whole site PD may be the only one to know an older image by it. */
  #keepLogFrame({ storeId, logFrame }: StoreView, nowMs: number): void {
    const kept = this.#keptFrames.get(storeId) ?? { logFrame: 0, atMs: -Infinity };
    if (logFrame === kept.logFrame || nowMs - kept.atMs < KEEP_FRAME_MS) return;
    this.#keptFrames.set(storeId, { logFrame, atMs: nowMs });
    // After a failure the next tick tries again.
    this.changeStore(storeId, () => ({})).catch(() => this.#keptFrames.delete(storeId));
  }

  /** Passes one region report through the pipeline. */
  onRegionReport(storeId: number, stats: RegionStats, nowMs: number): void {
    this.counters.reports++;
    const report = { storeId, stats, nowMs, newer: undefined, evicts: [], region: undefined };
    const stopped = this.pipeline.run(report);
    if (stopped === undefined) return;
    this.counters.refused++;
    if (this.logger.isEnabled("debug"))
      this.logger.log("debug", "region report refused", { storeId, regionId: stats.region?.regionId, reason: stopped });
  }

  /** Sends the region's leader the step that is due. */
  dispatch(regionId: number): void {
    const region = this.operations.addressee(regionId);
    if (region === undefined || region.leaderStoreId === 0) return;
    const step = this.operations.command(region, this.nowMs());
    if (step !== undefined) this.sessions.sendStep(region.leaderStoreId, step);
  }

  /**
   * Changes what is wanted of a store, first on disk, then in memory, after all changes of it that were asked for earlier. `decide` looks at
   * the store at that time and says what changes ({}: its record is written as it is), or undefined for nothing; it may throw.
   */
  changeStore(storeId: number, decide: (store: StoreView) => StoreIntent | undefined): Promise<void> {
    return this.#storeChanges.run(storeId, async () => {
      const store = this.cluster.stores.get(storeId);
      const change = store === undefined ? undefined : decide(store);
      if (store === undefined || change === undefined) return;
      await this.records.saveStore({ ...store, ...change });
      this.cluster.stores.setIntent(storeId, change);
    });
  }

  /**
   * Makes a store a tombstone, durably, after everything that PD knows of regions is durable too. `mayBury` is asked first and last of all
   * and says or throws why not; in between nothing new is placed there.
   */
  buryStore(storeId: number, mayBury: (store: StoreView) => boolean): Promise<void> {
    const { stores } = this.cluster;
    return this.#storeChanges.run(storeId, async () => {
      const store = stores.get(storeId);
      if (store === undefined || !mayBury(store)) return;
      const { lifecycle } = store;
      stores.setIntent(storeId, { lifecycle: "draining" });
      try {
        await this.writeBehind.flush();
        if (!mayBury(store)) return;
        await this.records.saveStore({ ...store, lifecycle: "tombstone" });
        stores.setIntent(storeId, { lifecycle: "tombstone" });
      } finally {
        if (store.lifecycle !== "tombstone") stores.setIntent(storeId, { lifecycle });
      }
      if (this.cluster.pins.of(storeId).length > 0) this.setPins([{ storeId, ranges: [] }]);
      this.logger.log("info", "store is a tombstone", { storeId, name: store.name });
      this.broadcastStore(storeId);
    });
  }

  /**
   * Why PD cannot be sure that the store has no peer, beyond those that it knows of; empty if it is sure. `isForced`: a region that nobody has reported
   * for as long as a store may be silent is taken to be as it was written down: it may never have a leader again. A store without a connection is taken to be
   * dead at once.
   */
  doubtOfEmptiness(storeId: number, isForced = false): string {
    const nowMs = this.nowMs();
    const mayGainPeer = this.operations.mayGainPeer(storeId, nowMs);
    const hasWaited = nowMs - this.leadingSinceMs > this.cluster.settings.maxDownTimeMs;
    const store = this.cluster.stores.get(storeId);
    return (
      emptinessDoubt(storeId, this.cluster, { mayGainPeer, hasBegun: this.isBootstrapped, hasWaited, isForced }) ||
      (store === undefined ? "" : voteDoubt(store, this.cluster, { isForced, nowMs }))
    );
  }

  /** Changes the cluster's settings for good. Throws INVALID_ARGUMENT for values out of range. */
  setConfig(update: ClusterConfig): Promise<void> {
    return this.#changeConfig((earlier) => mergeUpdates(earlier, update));
  }

  /** One change after the other: each sees what the one before wrote. */
  #changeConfig(change: (earlier: ClusterConfig) => ClusterConfig): Promise<void> {
    const done = this.#configChange.then(async () => {
      const merged = change(this.#configUpdate);
      const settings = mergeSettings(this.#options.settings, merged);
      await this.records.saveConfig(merged);
      this.#configUpdate = merged;
      this.cluster.settings = settings;
      this.sessions.broadcastConfig(settingsToProto(settings));
      this.requestPlanning();
    });
    this.#configChange = done.catch(() => undefined);
    return done;
  }

  /** Raises the settings to what the stores have; never lowers them. */
  async #keepCopies({ replicas, learners }: Pick<ClusterSettings, "replicas" | "learners">): Promise<void> {
    const { settings } = this.cluster;
    const raised = {
      ...([3, 5, 7].includes(replicas) && replicas > settings.replicas ? { replicas } : {}),
      ...(learners > settings.learners && learners <= CLUSTER_SETTINGS.learners.max ? { learners } : {}),
    };
    if (Object.keys(raised).length > 0) await this.#changeConfig((earlier) => ({ ...earlier, ...raised }));
  }

  /** Changes pins: in memory at once, soon in the records and on the stores. */
  setPins(changes: readonly PinChange[]): void {
    for (const { storeId, ranges } of changes) {
      this.cluster.pins.set(storeId, ranges);
      this.writeBehind.savePins(storeId, ranges);
      this.sessions.sendConfig(storeId, settingsToProto(this.cluster.settings));
    }
  }

  #learnersOf(storeId: number): StoreLearnersInit {
    return { ...pinsToProto(storeId, this.cluster.pins.of(storeId)), perRegion: this.cluster.settings.learners };
  }

  #onLevelRaised(): void {
    this.cluster.featureLevel = this.featureLevel();
    this.sessions.broadcastFeatureLevel();
  }

  /** The stores that are not gone, for the wire. */
  addressBook(): readonly StoreInit[] {
    return this.cluster.stores
      .all()
      .flatMap((store) => (store.lifecycle === "tombstone" ? [] : [this.storeForWire(store)]));
  }

  /** A store as everybody may see it, with its present state. */
  shownStore(store: StoreView): StoreInit {
    return storeForAll(store, stateForWire(store, this.nowMs(), this.cluster.settings));
  }

  /** A store as other stores know it, with its present state. */
  storeForWire(store: StoreView): StoreInit {
    return storeToProto(store, stateForWire(store, this.nowMs(), this.cluster.settings));
  }

  /** Tells all stores of one store's change. */
  broadcastStore(storeId: number, news: StoreInit = {}): void {
    const store = this.cluster.stores.get(storeId);
    if (store !== undefined) this.sessions.broadcastStores([{ ...this.storeForWire(store), ...news }]);
  }

  /** Ends every session and forgets. `error` is the sessions' last word. */
  close(error: ErrorInit): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.writeBehind.close();
    this.timestamps.close();
    this.keyspaces.close();
    if (this.#options.hostMembers === undefined) this.members.close();
    this.sessions.closeAll(error);
    this.loss.testimonies.closeAll(error);
  }

  #registerHandlers(): void {
    const handlers = builtInHandlers({
      cluster: this.cluster,
      operations: this.operations,
      saveRegion: (region, evicted) => this.#saveRegion(region, evicted),
      check: (region) => this.planner.check(region, this.nowMs()),
      sendStep: (storeId, step) => this.sessions.sendStep(storeId, step),
      sendDestroy: (storeId, region, peerId) => {
        if (this.loss.holdsScheduling) return;
        const { regionId, confVer, version, peers } = region;
        const proof = { confVer, version, members: peers.map((peer) => peer.peerId).join() };
        this.logger.log("info", "a store is told that its peer is not a member", {
          storeId,
          regionId,
          peerId,
          ...proof,
        });
        this.sessions.sendDestroy(storeId, { region: regionToProto(region), peerId });
      },
      takeClaims: (region) => this.#claims.take(region.regionId, this.nowMs()),
    });
    for (const handler of handlers) this.pipeline.registerHandler(handler);
    for (const { handler, before } of this.#options.extraHandlers) this.pipeline.registerHandler(handler, before);
    this.plugins.addTo(this.pipeline, (nowMs) => this.planner.context(nowMs));
  }

  #restore({ stores, regions, pins, operations, bootstrap }: PersistedState, nowMs: number): void {
    for (const store of stores) this.cluster.stores.restore(store, nowMs);
    const known = regions.length === 0 && bootstrap?.firstRegion ? [regionFromProto(bootstrap.firstRegion)] : regions;
    for (const region of [...known].sort((a, b) => a.version - b.version)) this.cluster.regions.put(region);
    // The record of a merged region is deleted after its heir's is written: an earlier leader may have ended in between.
    for (const { regionId } of known) if (!this.cluster.regions.get(regionId)) this.writeBehind.removeRegion(regionId);
    for (const [storeId, ranges] of pins) this.cluster.pins.set(storeId, ranges);
    for (const operation of operations) this.operations.resume(operation);
  }

  #saveRegion(region: RegionDescriptor, evicted: readonly RegionView[]): void {
    this.planner.wake();
    for (const { regionId } of evicted) {
      this.writeBehind.removeRegion(regionId);
      this.#claims.take(regionId, Infinity); // no report will settle them
    }
    this.writeBehind.saveRegion(region);
  }

  #onOperation(operation: OperationView): void {
    const { operationId, regionId, kind, origin, state } = operation;
    const isRequested = origin === "operator" || origin === "user";
    if (state === "running") {
      if (isRequested) this.writeBehind.saveOperation(operation);
      this.logger.log("info", "operation begins", { operationId, regionId, kind, origin, reason: operation.reason });
      return;
    }
    if (state === "succeeded") this.setPins(pinChanges(operation, this.cluster));
    if (isRequested) this.writeBehind.removeOperation(operationId);
    const { regions } = this.cluster;
    if (isRequested && kind === "split" && state === "succeeded") {
      for (const { splitKey } of operation.steps.flatMap(childrenOf))
        regions.history.noteSplitByHand(splitKey || (regions.get(regionId)?.endKey ?? ""), operation.finishedAtMs);
    }
    this.logger.log("info", `operation ${state}`, { operationId, regionId, kind, origin, message: operation.message });
    this.requestPlanning();
  }

  #noteHeldPeers(storeId: number, { heldPeers }: StoreToPd): void {
    for (const { regionId, peerId, confVer } of heldPeers) {
      const region = this.cluster.regions.get(regionId);
      if (region !== undefined && confVer < region.confVer && peerById(region, peerId) === undefined) {
        this.#claims.add(regionId, storeId, peerId, this.nowMs());
      }
    }
  }

  /** Looks for work soon: something changed that gives room or reason. */
  requestPlanning(): void {
    this.planner.wake();
    if (this.#isKicked || this.#isClosed) return;
    this.#isKicked = true;
    this.#options.scheduler.nextTurn(() => {
      this.#isKicked = false;
      if (this.#isClosed) return;
      this.planner.useRoom(this.nowMs());
    });
  }

  #setTimer(): void {
    this.#timer = this.#options.scheduler.setTimer(TICK_MS, () => {
      this.tick();
      this.#setTimer();
    });
  }

  /** One round of time: timeouts, drains that are done, planning. */
  tick(): void {
    const nowMs = this.nowMs();
    this.members.step();
    this.keyspaces.wake();
    if (this.loss.isOpen) return;
    this.loss.noteProgress();
    this.operations.tick(nowMs);
    for (const regionId of this.operations.due(nowMs)) this.dispatch(regionId);
    for (const store of this.cluster.stores.all()) {
      this.#finishDrain(store);
      if (store.stats !== undefined) this.#keepLogFrame(store, nowMs);
    }
    this.planner.tick(nowMs);
    void this.#level.consider(this.#spokenLevels());
  }

  /** Raises the feature level without waiting for the next tick. Rejects with UNAVAILABLE if it could not be saved. */
  async raiseLevel(): Promise<void> {
    await this.#level.consider(this.#spokenLevels());
    if (this.featureLevel() < Math.min(...this.#spokenLevels()))
      throw new RheaError("UNAVAILABLE", "PD has not saved the cluster's feature level yet: retry");
  }

  /** The feature levels of all that take part: stores and members that are not gone. */
  #spokenLevels(): number[] {
    const parts = [
      ...this.cluster.stores.all().filter(({ lifecycle }) => lifecycle !== "tombstone"),
      ...this.members.present(),
      this.#options.self(),
    ];
    return parts.map(({ featureLevel }) => Math.max(1, featureLevel));
  }

  #finishDrain({ storeId, lifecycle }: StoreView): void {
    if (lifecycle !== "draining" || this.#tombstoning.has(storeId) || !this.#isDrained(storeId)) return;
    this.#tombstoning.add(storeId);
    this.buryStore(storeId, (store) => store.lifecycle === "draining" && this.#isDrained(storeId))
      .catch((thrown: unknown) => {
        const error = RheaError.from(thrown);
        this.logger.log("warn", "a drained store could not be recorded as a tombstone, retrying", {
          storeId,
          code: error.code,
          error: error.message,
        });
      })
      .finally(() => this.#tombstoning.delete(storeId));
  }

  #isDrained(storeId: number): boolean {
    return this.cluster.regions.usage(storeId).regionIds.size === 0 && this.doubtOfEmptiness(storeId) === "";
  }
}
