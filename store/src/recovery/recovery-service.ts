/**
 * The RPCs behind `rheactl recover`, the unsafe recovery after quorum loss. They work while the store serves, was
 * rejected as stale, or is in recovery mode.
 *
 * The order is `Enter`, `Commit`, any number of `Repair` calls, and `Leave`. `Abort` is possible only before `Commit`.
 * A marker file keeps the store isolated in recovery mode across crashes. `Leave` removes it last, so an interrupted
 * recovery can be run again.
 */
import { RheaError, TaskQueue, type RpcServer } from "@rhea/common";
import {
  RecoveryMethods,
  Store,
  StoreState,
  toBytes,
  type EnterRecoveryRequest,
  type LeaveRecoveryRequest,
  type RecoveryAckInit,
  type RecoveryMarker,
  type RepairReplicasRequest,
  type ReplicaReportInit,
  type StoreInit,
  type StoreReportInit,
  type StoreReportRequest,
} from "@rhea/proto";
import { IncarnationRegistry, recordParticipation, type Identity, type IdentityDirectories } from "@rhea/raft";
import type { StoreEnvironment } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { AddressCache } from "../pd-client/address-cache.js";
import type { LearnerCache } from "../pd-client/learner-cache.js";
import { removeMarker, writeMarker } from "./marker.js";
import { repairReplicas } from "./repair-replicas.js";
import { describeReplicas } from "./replica-reports.js";

/** Lets the response leave before the port closes. If it is lost, the caller retries. */
const RESPONSE_MS = 50;

interface Dependencies {
  readonly env: StoreEnvironment;
  readonly engine: StoreEngineCore;
  readonly identity: Identity;
  readonly directories: IdentityDirectories;
  readonly addresses: AddressCache;
  readonly learners: LearnerCache;
  /** Set in recovery mode. */
  readonly marker: RecoveryMarker | undefined;
  readonly hasJoined: () => boolean;
  readonly onRestart?: () => void;
  readonly onFatal: (error: RheaError) => void;
}

/** Belongs to one start of the store: entering and leaving recovery mode both end in a restart. */
export class RecoveryService {
  /** This store with its addresses; set once its port is open. */
  store: StoreInit | undefined;
  readonly #dependencies: Dependencies;
  /** The replicas at the time of a rejection, after which the engine is closed. */
  #rejected: readonly ReplicaReportInit[] | undefined;
  #marker: RecoveryMarker | undefined;
  #isRestarting = false;
  readonly #changes = new TaskQueue();

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
    this.#marker = dependencies.marker;
  }

  /** Whether the store is in recovery mode. */
  get isActive(): boolean {
    return this.#marker !== undefined;
  }

  get isRestarting(): boolean {
    return this.#isRestarting;
  }

  /** Call it before the engine closes. */
  onRejected(): void {
    this.#rejected = describeReplicas(this.#dependencies.engine);
  }

  /** Resolves when the changes requested so far have ended. */
  async idle(): Promise<void> {
    await this.#changes.run(() => undefined);
  }

  addTo(server: RpcServer): void {
    if (this.#dependencies.onRestart === undefined) return;
    server.unary(RecoveryMethods.Report, (request) => this.#report(request));
    server.unary(RecoveryMethods.Enter, (request) => this.#serialized(request, () => this.#enter(request)));
    server.unary(RecoveryMethods.Abort, (request) => this.#serialized(request, () => this.#abort()));
    server.unary(RecoveryMethods.Commit, (request) => this.#serialized(request, () => this.#commit()));
    server.unary(RecoveryMethods.Repair, (request) => this.#serialized(request, () => this.#repair(request)));
    server.unary(RecoveryMethods.Leave, (request) => this.#serialized(request, () => this.#leave(request)));
  }

  #check({ clusterId, storeId }: StoreReportRequest): void {
    const { identity } = this.#dependencies;
    requireCluster(clusterId, identity);
    if (storeId !== identity.storeId)
      throw new RheaError("NOT_FOUND", `store ${identity.storeId} answers here, not store ${storeId}`);
    if (this.#isRestarting || this.store === undefined)
      throw new RheaError("SERVER_BUSY", `store ${storeId} is restarting: retry`);
  }

  /** Runs changes one at a time, since a repeated command may overtake an interrupted one. */
  async #serialized(request: StoreReportRequest, change: () => Promise<void>): Promise<RecoveryAckInit> {
    await this.#changes.run(() => (this.#check(request), change()));
    return {};
  }

  async #report(request: StoreReportRequest): Promise<StoreReportInit> {
    const { engine, addresses, learners } = this.#dependencies;
    await this.idle();
    const mayBeStale = await this.#mayBeStale();
    this.#check(request);
    return {
      store: this.store ?? null,
      replicas: this.#rejected ?? describeReplicas(engine),
      knownStores: addresses.all(),
      marker: this.#marker ?? null,
      mayBeStale,
      awaitsAdmission: engine.host.waitingGroups().length > 0,
      featureLevel: engine.featureLevel,
      learners: learners.settings ?? null,
    };
  }

  async #mayBeStale(): Promise<boolean> {
    const { engine, hasJoined } = this.#dependencies;
    if (this.#rejected !== undefined) return true;
    return (
      engine.host.waitingGroups().length > 0 && (!hasJoined() || (await this.#openIncarnations()).requirements.isCopy)
    );
  }

  async #enter({ marker }: EnterRecoveryRequest): Promise<void> {
    const { directories, identity } = this.#dependencies;
    const earlier = this.#marker;
    if (marker?.survivors.includes(identity.storeId) !== true)
      throw new RheaError("INVALID_ARGUMENT", `store ${identity.storeId} is not among the survivors`);
    const resetsAll = marker.resetsAll || earlier?.resetsAll === true || (await this.#mayBeStale());
    if (earlier?.resetsAll === resetsAll && earlier.survivors.join() === marker.survivors.join()) return;
    await writeMarker(directories, {
      survivors: marker.survivors,
      resetsAll,
      isCommitted: earlier?.isCommitted === true,
    });
    this.#restart();
  }

  /** Unlike leaving, this keeps the recorded boots, so a stale disk is still rejected. */
  async #abort(): Promise<void> {
    if (this.#marker === undefined) return;
    if (this.#marker.isCommitted)
      throw new RheaError("OPERATION_REFUSED", "the recovery is committed, so it cannot be aborted");
    const { directories, env } = this.#dependencies;
    await removeMarker(directories);
    env.logger.log("warn", "the recovery was aborted: leaving recovery mode");
    this.#restart();
  }

  async #commit(): Promise<void> {
    if (this.#marker === undefined) throw new RheaError("OPERATION_REFUSED", "it is not in recovery mode");
    const marker = { ...this.#marker, isCommitted: true };
    await writeMarker(this.#dependencies.directories, marker);
    this.#marker = marker;
  }

  async #repair(request: RepairReplicasRequest): Promise<void> {
    if (!this.isActive) throw new RheaError("OPERATION_REFUSED", `store ${request.storeId} is not in recovery mode`);
    await repairReplicas(this.#dependencies.engine, request);
  }

  async #leave({ survivors, lost }: LeaveRecoveryRequest): Promise<void> {
    if (!this.isActive) return;
    const { directories, identity, addresses, env } = this.#dependencies;
    if (!survivors.some(({ storeId }) => storeId === identity.storeId))
      throw new RheaError("INVALID_ARGUMENT", `store ${identity.storeId} is not among the survivors`);
    const tombstones = lost.map((storeId) =>
      Store.decode(toBytes(Store, { storeId, state: StoreState.STORE_TOMBSTONE })),
    );
    addresses.update([...survivors, ...tombstones]);
    await addresses.flush();
    await this.#dependencies.engine.restoreGate.forgetSkipped();
    await (await this.#openIncarnations()).resetAfterRecovery(lost);
    // Advances the incarnation at the next start, so that an image from before the recovery is stale.
    await recordParticipation(directories, identity, false);
    await removeMarker(directories);
    env.logger.log("warn", "leaving recovery mode", { lost: lost.join() });
    this.#restart();
  }

  #openIncarnations(): Promise<IncarnationRegistry> {
    const { directories, onFatal } = this.#dependencies;
    return IncarnationRegistry.open({ disk: directories.disk, directory: directories.logDirectory, onFailed: onFatal });
  }

  #restart(): void {
    this.#isRestarting = true;
    const { env, onRestart } = this.#dependencies;
    env.scheduler.setTimer(RESPONSE_MS, () => onRestart?.());
  }
}
