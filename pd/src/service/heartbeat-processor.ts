/**
 * Applies store heartbeats on PD's leader: opens and closes sessions, updates the cluster model, and runs region
 * reports through the pipeline.
 */
import { RheaError, type Logger } from "@rhea/common";
import { PrimaryCheck, type RegionStats, type StoreToPd } from "@rhea/proto";
import {
  peerById,
  regionToProto,
  settingsToProto,
  type Cluster,
  type RegionDescriptor,
  type RegionView,
  type StoreIdentity,
} from "../cluster/index.js";
import type { MemberReconciler } from "../members/index.js";
import type { WriteBehind } from "../metadata/index.js";
import type { OperationTable } from "../operations/index.js";
import { builtInHandlers, HeartbeatPipeline } from "../pipeline/index.js";
import type { PluginRunner } from "../plugins/index.js";
import { OrphanPeerTracker } from "./orphan-peers.js";
import type { KeyspacePlacer } from "./keyspace-placer.js";
import type { Planner } from "./planner.js";
import type { MetadataLoss } from "./metadata-loss.js";
import type { SessionTable, Listener, SessionStream } from "./sessions.js";
import type { StoreManager } from "./store-manager.js";
import type { UsageTracker } from "./usage-tracker.js";

/** The parts of the coordinator that it uses. */
interface Dependencies {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly sessions: SessionTable;
  readonly planner: Planner;
  readonly keyspaces: KeyspacePlacer;
  readonly plugins: PluginRunner;
  readonly writeBehind: WriteBehind;
  readonly members: MemberReconciler;
  readonly loss: MetadataLoss;
  readonly logger: Logger;
  readonly storeManager: StoreManager;
  readonly usage: UsageTracker;
  nowMs(): number;
  requestPlanning(): void;
  dispatch(regionId: number): void;
}

export class HeartbeatProcessor {
  readonly #pd: Dependencies;
  readonly pipeline: HeartbeatPipeline;
  /** All region reports, and those that the pipeline rejected. */
  readonly counters = { reports: 0, refused: 0 };
  readonly #orphanPeers = new OrphanPeerTracker();
  #isClosed = false;

  /** `failureLogger` should be rate-limited: a handler may fail on every report. */
  constructor(pd: Dependencies, failureLogger: Logger) {
    this.#pd = pd;
    this.pipeline = new HeartbeatPipeline((handler, error) =>
      failureLogger.log("error", "heartbeat handler failed", { handler, error: RheaError.from(error).message }),
    );
    this.#registerHandlers();
  }

  /** Opens the session of a store that {@link StoreManager.putStore} has accepted. */
  openSession(
    identity: StoreIdentity,
    stream: SessionStream,
    check: PrimaryCheck = PrimaryCheck.CHECK_NOT_NEEDED,
  ): void {
    const { storeId, bootNonce } = identity;
    const older = this.#pd.sessions.get(storeId);
    const isTakenOver = older !== undefined && older.bootNonce !== bootNonce;
    const closeError = isTakenOver
      ? { code: "STALE_IDENTITY", message: `store ${storeId}: a newer process of this store has started` }
      : undefined;
    this.#pd.sessions.open({ storeId, bootNonce, stream }, closeError);
    const stores = this.#pd.cluster.stores.all().filter(({ lifecycle }) => lifecycle !== "tombstone");
    this.#pd.sessions.reportPrimaryCheck(storeId, check, stores.length);
    this.#pd.cluster.stores.setConnected(storeId, true);
    this.#pd.cluster.stores.recordHeartbeat(storeId, null, this.#pd.nowMs());
    this.#pd.sessions.sendStores(storeId, this.#pd.storeManager.storeList());
    this.#pd.sessions.sendConfig(storeId, settingsToProto(this.#pd.cluster.settings));
    this.#pd.sessions.sendMembers(storeId, this.#pd.members.list());
    this.#pd.usage.sendTo(storeId);
    this.#pd.requestPlanning();
  }

  /** Collects a store's reports while PD's metadata is lost. The store is sent only addresses. */
  collectReports(identity: StoreIdentity, stream: SessionStream): Listener {
    const { storeReports } = this.#pd.loss;
    const reporter = storeReports.open(identity, stream);
    stream.send({ members: this.#pd.members.list() });
    return {
      onMessage: (message) => storeReports.onMessage(reporter, message),
      onClose: () => storeReports.close(reporter),
    };
  }

  /** Notes that a store's stream ended. */
  closeSession(storeId: number, stream: SessionStream): void {
    if (!this.#pd.sessions.closed(storeId, stream)) return;
    this.#pd.cluster.stores.setConnected(storeId, false);
  }

  /** Handles one message of a store's open stream. */
  onMessage(storeId: number, message: StoreToPd): void {
    // A late message to a former leader may contain ids that the next leader allocated.
    if (this.#isClosed) return;
    const nowMs = this.#pd.nowMs();
    const store = this.#pd.cluster.stores.get(storeId);
    if (store === undefined || this.#pd.loss.detectFromHeartbeat(storeId, message)) return;
    const hadStats = store.stats !== undefined;
    this.#pd.cluster.stores.recordHeartbeat(
      storeId,
      message.stats,
      nowMs,
      this.#pd.cluster.regions.peerRemovals(storeId),
    );
    if (store.lifecycle === "tombstone") return;
    if (message.latency !== null) this.#pd.cluster.stores.recordLatency(storeId, message.latency, nowMs);
    // The order matters. A failed step is delayed first, or its region's report would send it again at once. Its error
    // is judged last, because the report may show that the step is done after all.
    for (const result of message.stepResults) this.#pd.operations.delayRetry(result, nowMs);
    for (const stats of message.regions) this.onRegionReport(storeId, stats, nowMs);
    for (const result of message.stepResults) this.#pd.operations.onStepResult(result, nowMs);
    for (const usage of message.usage) this.#pd.usage.record(storeId, usage);
    for (const hot of message.hotRanges) this.#pd.planner.splitHot(hot, storeId, nowMs);
    if (message.regions.length > 0) this.#pd.keyspaces.wake();
    if (message.fullRound) this.#trackOrphanPeers(storeId, message);
    if (message.stats === null) return;
    if (!hadStats) this.#pd.requestPlanning();
    this.#pd.cluster.regions.recordFollowerReads(message.stats, nowMs);
    for (const { regionId } of message.stats.faults) {
      const region = this.#pd.cluster.regions.get(regionId);
      if (region !== undefined && this.#pd.planner.check(region, nowMs) !== undefined) this.#pd.dispatch(regionId);
    }
  }

  /** Ignores all further messages. */
  close(): void {
    this.#isClosed = true;
  }

  /** Passes one region report through the pipeline. */
  onRegionReport(storeId: number, stats: RegionStats, nowMs: number): void {
    this.counters.reports++;
    const report = { storeId, stats, nowMs, newer: undefined, evicts: [], region: undefined };
    const stopped = this.pipeline.run(report);
    if (stopped === undefined) return;
    this.counters.refused++;
    if (this.#pd.logger.isEnabled("debug"))
      this.#pd.logger.log("debug", "region report refused", {
        storeId,
        regionId: stats.region?.regionId,
        reason: stopped,
      });
  }

  #registerHandlers(): void {
    const handlers = builtInHandlers({
      cluster: this.#pd.cluster,
      operations: this.#pd.operations,
      saveRegion: (region, evicted) => this.#saveRegion(region, evicted),
      check: (region) => this.#pd.planner.check(region, this.#pd.nowMs()),
      sendStep: (storeId, step) => this.#pd.sessions.sendStep(storeId, step),
      sendDestroy: (storeId, region, peerId) => {
        // After a loss of its metadata, PD's regions may be outdated, and must not cost a store its data.
        if (this.#pd.loss.blocksScheduling) return;
        const { regionId, confVer, version, peers } = region;
        const proof = { confVer, version, members: peers.map((peer) => peer.peerId).join() };
        this.#pd.logger.log("info", "a store is told that its peer is not a member", {
          storeId,
          regionId,
          peerId,
          ...proof,
        });
        this.#pd.sessions.sendDestroy(storeId, { region: regionToProto(region), peerId });
      },
      takeOrphanPeers: (region) => this.#orphanPeers.take(region.regionId, this.#pd.nowMs()),
    });
    for (const handler of handlers) this.pipeline.registerHandler(handler);
    this.#pd.plugins.addTo(this.pipeline, (nowMs) => this.#pd.planner.context(nowMs));
  }

  #saveRegion(region: RegionDescriptor, evicted: readonly RegionView[]): void {
    this.#pd.planner.wake();
    for (const { regionId } of evicted) {
      this.#pd.writeBehind.removeRegion(regionId);
      this.#orphanPeers.take(regionId, Infinity); // no report will settle them
    }
    this.#pd.writeBehind.saveRegion(region);
  }

  /** Remembers peers that the store has but their region no longer lists, as candidates for destruction. */
  #trackOrphanPeers(storeId: number, { heldPeers }: StoreToPd): void {
    for (const { regionId, peerId, confVer } of heldPeers) {
      const region = this.#pd.cluster.regions.get(regionId);
      if (region !== undefined && confVer < region.confVer && peerById(region, peerId) === undefined) {
        this.#orphanPeers.add(regionId, storeId, peerId, this.#pd.nowMs());
      }
    }
  }
}
