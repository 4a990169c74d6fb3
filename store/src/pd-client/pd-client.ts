/**
 * The store's heartbeat stream to the placement driver (PD): registers, reports statistics, executes scheduling steps,
 * and reconnects indefinitely.
 *
 * Every stream begins with a full report, and PD repeats its steps, so messages that are lost with a stream need no
 * resending. A PD that has lost its metadata receives reports to rebuild it from, but is not trusted with store
 * identities or the restore flag.
 */
import {
  RheaError,
  isUnknownCall,
  rateLimitedLogger,
  type Logger,
  type RpcStream,
  type Scheduler,
  type TimerHandle,
  errorFromWire,
} from "@rhea/common";
import {
  STORE_REPORT_MS,
  StoreState,
  measuredPrefixes,
  type ClusterConfig,
  type PdToStore,
  type QuotaState,
  type RegionStatsInit,
  type StepResultInit,
  type StoreInit,
  type StoreLatency,
  type StoreStatsInit,
  type StoreToPdInit,
} from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { descriptorFromProto } from "../format/descriptor.js";
import type { AddressCache } from "./address-cache.js";
import type { LearnerCache } from "./learner-cache.js";
import type { PdChannel } from "./pd-channel.js";
import { RegionReports } from "./region-reports.js";
import { joinCluster } from "./registration.js";
import type { RevocationCache } from "./revocation-cache.js";
import { StepExecutor } from "./step-executor.js";
import type { TimestampCache } from "./timestamp-cache.js";

export interface PdClientOptions {
  readonly env: StoreEnvironment;
  readonly pd: PdChannel;
  readonly engine: StoreEngineCore;
  readonly addresses: AddressCache;
  readonly learners: LearnerCache;
  readonly timestamps: TimestampCache;
  readonly revocations: Pick<RevocationCache, "list">;
  readonly clusterId: number;
  /** This store as PD lists it. */
  readonly store: StoreInit;
  readonly dataDirectory: string;
  /** Collects the store's statistics. Its counters cover the time since the previous call. */
  readonly measure: () => Promise<StoreStatsInit>;
  /** Called with the cluster's settings, at each connection and when they change. */
  readonly onConfig?: (config: ClusterConfig) => void;
  /** Called with the users that are over their quota, at each connection and when they change. */
  readonly onQuotas?: (state: QuotaState) => void;
  /** Called with the cause when PD starts to avoid this store as slow, and with "" when it stops. */
  readonly onSlowCause?: (cause: string) => void;
  /** Called with each error until PD has accepted the store. */
  readonly onJoinFailed?: ((error: RheaError) => void) | undefined;
  /** PD refuses this store permanently: the process must stop. */
  readonly onRefused: (error: RheaError) => void;
}

type Heartbeat = Omit<StoreToPdInit, "regions"> & { readonly regions?: Iterable<RegionStatsInit> };

/** Reports leave this long after a change, so that changes of one moment share a message. */
const CHANGE_DELAY_MS = 10;
const ROUND_MS = 250;
/** Rounds between store statistics, when busy and when idle. */
const STATS_ROUNDS_BUSY = 4;
const STATS_ROUNDS_IDLE = Math.floor(STORE_REPORT_MS / ROUND_MS);
const FULL_ROUND_ROUNDS = 120;
const RECONNECT_MS = 200;
/**
 * Keeps messages far below PD's 16 MiB limit, so that a full round's reports are collected in V8's young generation.
 */
const REGIONS_PER_MESSAGE = 100;
/** Errors from this cluster's PD that stop the store. */
const FINAL = new Set(["DISK_LOST", "STALE_IDENTITY", "VERSION_UNSUPPORTED"]);

/** One store's connection with PD. */
export class PdClient {
  readonly #options: PdClientOptions;
  readonly #reports: RegionReports;
  readonly #steps: StepExecutor;
  readonly #logger: Logger;
  readonly #scheduler: Scheduler;
  #stream: RpcStream<PdToStore, StoreToPdInit> | undefined;
  #results: StepResultInit[] = [];
  #changeTimer: TimerHandle | undefined;
  #roundTimer: TimerHandle | undefined;
  #round = 0;
  #wasBusy = true;
  #isClosed = false;
  #isDraining = false;
  /** PD has not been told yet that the last peer is gone, which decommissioning waits for. */
  #mustReportEmpty = true;
  /** The last log frame reported. PD can only detect a disk rollback to before this frame. */
  #reportedFrame = 0;
  #isConnected = false;
  #hasJoined = false;

  constructor(options: PdClientOptions) {
    this.#options = options;
    this.#logger = rateLimitedLogger(options.env.logger, options.env.clock);
    this.#scheduler = options.env.scheduler;
    this.#reports = new RegionReports(options.engine, options.env.clock);
    this.#steps = new StepExecutor(options.engine, options.env.logger, (result) => {
      this.#results.push(result);
      this.regionChanged(result.regionId ?? 0);
    });
  }

  /** Whether PD has accepted this store since the process started. */
  get hasJoined(): boolean {
    return this.#hasJoined;
  }

  /** Joins and keeps reporting until closed. Resolves when PD first accepts the store, or rejects its disk as stale. */
  start(): Promise<void> {
    return new Promise((resolve) => {
      void this.#run(resolve);
    });
  }

  /** Asks for a report of a region at once. */
  regionChanged(regionId: number): void {
    if (regionId !== 0) this.#reports.changed(regionId);
    if (this.#changeTimer !== undefined || this.#isClosed) return;
    this.#changeTimer = this.#scheduler.setTimer(CHANGE_DELAY_MS, () => {
      this.#changeTimer = undefined;
      this.#sendChanges();
    });
  }

  reportLatency(latency: StoreLatency): void {
    if (!this.#isClosed) this.#send({ latency });
  }

  /** Tells PD that this store is transferring its leaders away. */
  drainLeaders(): void {
    this.#isDraining = true;
    void this.#sendStats();
  }

  close(): void {
    this.#isClosed = true;
    this.#changeTimer?.cancel();
    this.#roundTimer?.cancel();
    this.#stream?.close();
    this.#options.pd.close();
  }

  async #run(onJoined: () => void): Promise<void> {
    const { pd, engine, store, clusterId, env, dataDirectory, onRefused } = this.#options;
    while (this.#isOpen()) {
      try {
        const pdHasMetadata = await tryJoin(() =>
          joinCluster({ pd, engine, store, clusterId, disk: env.disk, dataDirectory }),
        );
        // Closed while it registered: a stream opened now would never end.
        if (!this.#isOpen()) return;
        if (pdHasMetadata) {
          this.#hasJoined = true;
          onJoined();
        }
        await this.#serve(pdHasMetadata);
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (!this.#isClosed && !this.#hasJoined) this.#options.onJoinFailed?.(error);
        if (FINAL.has(error.code) && !isUnknownCall(error)) {
          onRefused(error);
          // The other refusals end the process. This one is handled once the store has started.
          if (error.code === "STALE_IDENTITY") onJoined();
          return;
        }
        if (!this.#isClosed)
          this.#logger.log("warn", "heartbeats to PD are failing", { error: error.message, code: error.code });
        pd.failOver(error);
      }
      if (this.#isOpen()) await pd.pause(RECONNECT_MS);
    }
  }

  /** Whether a PD with intact metadata is accepting the heartbeats. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  #isOpen(): boolean {
    return !this.#isClosed;
  }

  /**
   * Runs one stream until it ends; rejects with what ended it. A PD that has lost its metadata is also sent the stores
   * known here.
   */
  #serve(pdHasMetadata: boolean): Promise<void> {
    const { pd, store, addresses, learners, timestamps, revocations, engine } = this.#options;
    const stream = pd.heartbeats();
    this.#stream = stream;
    return new Promise((_resolve, reject) => {
      let refusal: RheaError | undefined;
      stream.listen({
        onMessage: (message) => {
          if (message.error !== null) {
            refusal = errorFromWire(message.error);
            stream.close();
            return;
          }
          this.#isConnected = pdHasMetadata;
          this.#onMessage(message, pdHasMetadata);
        },
        onClose: (error) => {
          this.#stream = undefined;
          this.#isConnected = false;
          engine.restoreGate.restoreEpochs = [];
          this.#roundTimer?.cancel();
          reject(refusal ?? error ?? new RheaError("UNAVAILABLE", "PD ended the heartbeat stream"));
        },
      });
      this.#round = 0;
      const cachedMetadata = pdHasMetadata
        ? {}
        : {
            knownStores: addresses.all(),
            featureLevel: engine.featureLevel,
            hasHistory: engine.hasHistory(),
            learners: learners.settings ?? null,
            // A standby's agent closes the gate again by itself.
            isRestoring: engine.restoreGate.isClosedByPd && !engine.isFenced,
          };
      const { primaryCheck } = engine.restoreGate;
      const kept = { timestampsEndMs: timestamps.endMs, revocations: revocations.list.entries };
      this.#send({ store, primaryCheck, ...kept, ...this.#fullRound(), ...cachedMetadata });
      void this.#sendStats();
      this.#nextRound();
    });
  }

  #onMessage(message: PdToStore, pdHasMetadata: boolean): void {
    const { addresses, engine, pd } = this.#options;
    if (pdHasMetadata) addresses.update(message.stores);
    else addresses.updateUnverified(message.stores);
    // It fails only if the key-value engine does, which stops the process.
    engine.raiseFeatureLevel(message.featureLevel).catch(() => undefined);
    // Lets the stale-disk check cover stores that this one has never contacted.
    if (pdHasMetadata)
      engine.host.meet(
        message.stores.map((store) => ({
          ...store,
          isLost: store.diskLost || store.state === StoreState.STORE_TOMBSTONE,
        })),
      );
    if (message.members.length > 0) pd.learn(message.members.map(({ address }) => address));
    if (message.config !== null) this.#applyConfig(message.config);
    if (message.quotas !== null) {
      engine.usageMeter.setLarge(message.quotas.largePrefixes);
      this.#options.onQuotas?.(message.quotas);
    }
    if (message.learners !== null) this.#options.learners.update(message.learners);
    this.#options.timestamps.update(message.timestampsEndMs);
    if (pdHasMetadata) {
      engine.restoreGate.set(message.isRestoring);
      engine.restoreGate.restoreEpochs = message.restoreEpochs;
      engine.restoreGate.setPrimaryCheck(message.primaryCheck);
    }
    if (message.slowCause !== engine.slowCause) {
      engine.slowCause = message.slowCause;
      this.#options.onSlowCause?.(message.slowCause);
    }
    for (const step of message.steps) this.#steps.start(step);
    for (const { region, peerId } of message.destroy) {
      if (region === null) continue;
      // Earlier reports are obsolete, even if that peer is already destroyed.
      this.#mustReportEmpty = true;
      this.regionChanged(region.regionId);
      engine.destroyPeer(region.regionId, peerId, descriptorFromProto(region)).catch((error: unknown) => {
        this.#logger.log("error", "could not destroy a removed peer", {
          regionId: region.regionId,
          error: String(error),
        });
      });
    }
  }

  #applyConfig(config: ClusterConfig): void {
    const { engine, onConfig } = this.#options;
    const isFirst = engine.sizeChecker.limit.bytes === Infinity;
    engine.sizeChecker.limit = { bytes: config.regionMaxBytes ?? Infinity, keys: config.regionMaxKeys ?? Infinity };
    engine.hotRanges.configure(config.loadSplitKeysPerSecond ?? 0, config.loadSplitAfterMs ?? 0);
    engine.usageMeter.setPrefixes(measuredPrefixes(config.users?.list ?? []));
    // Report again: without PD's size limit, estimated sizes were left out.
    if (isFirst) this.#send({ regions: this.#reports.full() });
    onConfig?.(config);
  }

  #nextRound(): void {
    this.#roundTimer = this.#scheduler.setTimer(ROUND_MS, () => {
      this.#round++;
      if (this.#round % FULL_ROUND_ROUNDS === 0) this.#send(this.#fullRound());
      else this.#sendChanges();
      const hotRanges = this.#options.engine.hotRanges.take();
      if (hotRanges.length > 0) this.#send({ hotRanges });
      const isBusy = this.#wasBusy || this.#options.engine.durableFrame() > this.#reportedFrame;
      if (this.#round % (isBusy ? STATS_ROUNDS_BUSY : STATS_ROUNDS_IDLE) === 0) void this.#sendStats();
      this.#nextRound();
    });
  }

  #fullRound(): Heartbeat {
    const { engine } = this.#options;
    const usage = engine.usageMeter.reports("all");
    return { fullRound: true, regions: this.#reports.full(), heldPeers: engine.heldPeers(), usage };
  }

  #sendChanges(): void {
    if (this.#stream === undefined) return;
    if (this.#mustReportEmpty && this.#options.engine.peerCount === 0) void this.#sendStats();
    const regions = this.#reports.round();
    const usage = this.#options.engine.usageMeter.reports("changed");
    const stepResults = this.#results;
    if (regions.length === 0 && stepResults.length === 0 && usage.length === 0) return;
    this.#results = [];
    this.#wasBusy = true;
    this.#send({ regions, stepResults, usage });
  }

  async #sendStats(): Promise<void> {
    if (this.#stream === undefined) return;
    let stats: StoreStatsInit;
    try {
      stats = await this.#options.measure();
    } catch (error) {
      this.#logger.log("warn", "could not collect store statistics", { error: String(error) });
      return;
    }
    this.#wasBusy = (stats.keysWritten ?? 0) > 0 || (stats.keysRead ?? 0) > 0;
    this.#reportedFrame = stats.logFrame ?? 0;
    this.#mustReportEmpty = (stats.peers?.count ?? 0) > 0;
    this.#send({ stats: { ...stats, drainingLeaders: this.#isDraining } });
  }

  /**
   * Sends regions in chunks. The first carries the full-report flag, which makes a PD that is rebuilding its metadata
   * forget the regions led here. The last carries the step results and the usage, which PD checks against the regions.
   */
  #send({ regions = [], stepResults = [], usage = [], ...more }: Heartbeat): void {
    const header = { clusterId: this.#options.clusterId };
    let message = { ...more, header, regions: [] as RegionStatsInit[] };
    for (const region of regions) {
      if (message.regions.length === REGIONS_PER_MESSAGE) {
        this.#stream?.send(message);
        message = { header, regions: [] };
      }
      message.regions.push(region);
    }
    this.#stream?.send({ ...message, stepResults, usage });
  }
}

/**
 * Joins; false where PD has lost its metadata: it cannot accept the store, but must receive its reports to rebuild the
 * metadata.
 */
async function tryJoin(join: () => Promise<void>): Promise<boolean> {
  try {
    await join();
    return true;
  } catch (thrown) {
    if (RheaError.from(thrown).code !== "PD_RECORDS_LOST") throw thrown;
    return false;
  }
}
