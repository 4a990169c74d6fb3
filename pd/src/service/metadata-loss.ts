/**
 * Handles lost or rolled-back metadata (records) on PD's leader: persists that state, collects the stores' reports
 * without serving them, and rebuilds on an administrator's request. Scheduling stays paused until every range has
 * reported or timed out. Declaring a loss and rebuilding each start a new coordinator, so nothing stale stays in
 * memory.
 */
import { RheaError, type Logger } from "@rhea/common";
import type { PdLoss, StoreToPd } from "@rhea/proto";
import type { Cluster, StoreIdentity } from "../cluster/index.js";
import type { IdAllocator, Records } from "../metadata/index.js";
import {
  findLossEvidence,
  findUnrelatedStores,
  classifyStore,
  planRebuild,
  StoreReports,
  type RebuildPlan,
} from "../rebuild/index.js";
import { retireStaleStore } from "./stale-store.js";

/** A store that runs calls each of PD's members within this time. */
const STORE_SILENCE_MS = 10_000;

export interface MetadataLossOptions {
  readonly clusterId: number;
  readonly cluster: Cluster;
  readonly records: Records;
  readonly ids: IdAllocator;
  /** Raises the configured numbers of voters and learners to at least these. */
  readonly raiseReplicaCounts: (counts: Pick<RebuildPlan, "replicas" | "learners">) => Promise<void>;
  readonly isBootstrapped: () => boolean;
  /** The metadata was rebuilt from the stores. */
  readonly wasRebuilt: boolean;
  readonly persisted: PdLoss | undefined;
  readonly wallMs: () => number;
  readonly logger: Logger;
  /** The persisted metadata was replaced, so a new coordinator must load it. */
  readonly onChanged: () => void;
}

/** Whether a newer store is connected under this disconnected store's name and address. */
function hasSuccessor({ storeId, name, address }: StoreIdentity, stores: RebuildPlan["stores"]): boolean {
  const sameAddress = stores.filter(
    ({ hasReported, isAccepted, store }) =>
      hasReported && isAccepted && store.name === name && store.address === address,
  );
  return sameAddress.length > 0 && sameAddress.every(({ store }) => store.storeId > storeId);
}

/** The state of the loss, if there was one. */
export class MetadataLoss {
  readonly storeReports = new StoreReports();
  /** By id: stores that cannot register because they were rejected or are in recovery mode. */
  readonly announced = new Map<number, { readonly store: StoreIdentity; readonly atMs: number }>();
  readonly #options: MetadataLossOptions;
  readonly #foreignStores = new Set<string>();
  /** By uuid: when a store with data last called under another cluster's id, in Unix time. */
  readonly #otherClusterStores = new Map<string, number>();
  #state: PdLoss | undefined;
  #rebuilding: Promise<void> | undefined;
  #isSaving = false;

  constructor(options: MetadataLossOptions) {
    this.#options = options;
    this.#state = options.persisted;
  }

  /** Undefined: the records were never lost. */
  get state(): PdLoss | undefined {
    return this.#state;
  }

  /** Nothing is served, allocated, scheduled or destroyed until the records are rebuilt. */
  get isLost(): boolean {
    return this.#state?.rebuiltAt === 0;
  }

  /**
   * Nothing is scheduled or destroyed while the metadata is lost, or rebuilt with ranges still unreported. After
   * `maxDownTimeMs` those count as lost, and no longer block the repair of others.
   */
  get blocksScheduling(): boolean {
    if (this.#state?.whole !== false) return false;
    const { cluster, wallMs } = this.#options;
    return this.isLost || wallMs() - this.#state.rebuiltAt <= cluster.settings.maxDownTimeMs;
  }

  /** The problem and its remedy, for error messages. */
  describe(): string {
    const { evidence = "", storesClusterId = 0 } = this.#state ?? {};
    const remedy =
      storesClusterId === 0
        ? "run rheactl pd rebuild (on Kubernetes: kubectl rhea pd NAME rebuild)"
        : `start rhea-pd in an empty directory with --initial-state lost --cluster-id ${storesClusterId}, and run ` +
          "rheactl pd rebuild; to give that data up instead, stop those stores and run rheactl pd rebuild here";
    return `PD has lost its records (${evidence}): the stores keep serving their data; ${remedy}`;
  }

  /** Throws PD_RECORDS_LOST if the stores that can reach PD may be of two clusters, so that clients must use none. */
  requireOneCluster(): void {
    if (this.#state?.storesClusterId || findUnrelatedStores(this.storeReports.all()).length > 0) this.requireRecords();
  }

  /** Throws OPERATION_REFUSED while a rebuild would put an empty cluster in the place of one that runs. */
  requireOtherClusterStopped(): void {
    const { since = 0, storesClusterId = 0 } = this.#state ?? {};
    const lastMs = Math.max(since, ...this.#otherClusterStores.values());
    if (storesClusterId === 0 || this.#options.wallMs() - lastMs > STORE_SILENCE_MS) return;
    const why = `stores of cluster ${storesClusterId} have called within ${STORE_SILENCE_MS / 1000} s`;
    throw new RheaError("OPERATION_REFUSED", `${why}: ${this.describe()}`);
  }

  /**
   * Called for a store with data that has another cluster's id, on a PD that has chosen its own id. That PD may have
   * replaced the store's. The threshold is that of {@link classifyStore}, and a rebuild has settled the question.
   */
  async noteOtherCluster(clusterId: number, { storeId, name, uuid }: StoreIdentity): Promise<void> {
    this.#otherClusterStores.set(uuid, this.#options.wallMs());
    if (this.#state !== undefined || this.#otherClusterStores.size < this.#countStoresWithPeers()) return;
    await this.declare(`store ${storeId} (${name}) holds data of cluster ${clusterId}`, clusterId);
  }

  #countStoresWithPeers(): number {
    const { stores, regions } = this.#options.cluster;
    return stores.all().filter(({ storeId }) => regions.usage(storeId).regionIds.size > 0).length;
  }

  /** Throws PD_RECORDS_LOST while the metadata is lost. */
  requireRecords(): void {
    if (this.isLost) throw new RheaError("PD_RECORDS_LOST", this.describe());
  }

  /**
   * Checks a registering store. Throws PD_RECORDS_LOST if it shows that metadata is lost, OPERATION_REFUSED if it
   * belongs to another cluster.
   */
  async admit(store: StoreIdentity, hasHistory: boolean): Promise<void> {
    this.requireRecords();
    const { cluster, ids, isBootstrapped, wasRebuilt, logger } = this.#options;
    const classification = classifyStore(store, hasHistory, {
      isBootstrapped: isBootstrapped(),
      wasRebuilt,
      nextId: ids.next,
      knownUuid: cluster.stores.get(store.storeId)?.uuid,
      storesWithPeers: this.#countStoresWithPeers(),
      foreignStores: this.#foreignStores.size - (this.#foreignStores.has(store.uuid) ? 1 : 0),
    });
    if (classification.kind === "lost") {
      await this.declare(classification.why);
      this.requireRecords();
    }
    if (classification.kind !== "foreign") return;
    if (!this.#foreignStores.has(store.uuid))
      logger.log("warn", "a store of another cluster was refused", { storeId: store.storeId, why: classification.why });
    this.#foreignStores.add(store.uuid);
    throw new RheaError(
      "OPERATION_REFUSED",
      `${classification.why}: it belongs to another cluster (check its pd and clusterId), or this PD has an old copy of its records ` +
        "(delete PD's data, so that it starts with none, and run rheactl pd rebuild)",
    );
  }

  /** Checks a registered store's heartbeat before it is processed. Returns whether it shows that metadata is lost. */
  detectFromHeartbeat(storeId: number, report: StoreToPd): boolean {
    if (this.isLost) return true;
    const { cluster, ids, wasRebuilt } = this.#options;
    const isKnownStore = (other: number): boolean => wasRebuilt || cluster.stores.get(other) !== undefined;
    const evidence = findLossEvidence(storeId, report, ids.next, isKnownStore);
    if (evidence === undefined) return false;
    this.declare(evidence).catch((thrown: unknown) => {
      const { code, message } = RheaError.from(thrown);
      this.#options.logger.log("warn", "could not record the loss of PD's records", { code, error: message });
    });
    return true;
  }

  /** Serves nothing from now on, notes durably that the metadata is lost, and ends this coordinator. */
  async declare(evidence: string, storesClusterId = 0): Promise<void> {
    const { records, logger, wallMs, onChanged } = this.#options;
    const before = this.#state;
    this.#state = { since: Math.floor(wallMs()), evidence, rebuiltAt: 0, whole: false, storesClusterId };
    try {
      await records.saveLoss(this.#state);
    } catch (error) {
      this.#state = before; // most likely another member leads, and knows more
      throw error;
    }
    logger.log("error", this.describe());
    onChanged();
  }

  /** Builds a rebuild plan from the reports of the connected stores. */
  plan(): RebuildPlan {
    const { cluster, ids } = this.#options;
    return planRebuild(this.storeReports.all(), cluster.stores.all(), ids.next);
  }

  /**
   * Persists the plan. The loss marker is cleared last, so an interrupted rebuild can be repeated. Concurrent calls
   * share one run.
   */
  rebuild(plan: RebuildPlan): Promise<void> {
    this.#rebuilding ??= this.#rebuild(plan).finally(() => (this.#rebuilding = undefined));
    return this.#rebuilding;
  }

  /**
   * Forgets all regions and operations, and ends this coordinator. After a forced recovery, the stores may have older
   * regions than PD.
   */
  async forgetRegions({ nextId, featureLevel }: Pick<RebuildPlan, "nextId" | "featureLevel">): Promise<void> {
    const { records, ids, onChanged } = this.#options;
    await ids.endAt(nextId);
    await records.replaceRegions([]);
    await records.removeOperations();
    await records.saveFeatureLevel(Math.max(featureLevel, records.featureLevel));
    onChanged();
  }

  /** Marks the metadata as complete (the stored field `whole`) once every range has been reported by its leader. */
  recordProgress(): void {
    const { cluster, records, logger, isBootstrapped } = this.#options;
    if (this.#state === undefined || this.isLost || this.#state.whole || this.#isSaving) return;
    const { regions } = cluster;
    const isComplete = regions.findHole() === undefined && regions.reportedCount === regions.size;
    if (!isComplete && isBootstrapped()) return;
    const state = { ...this.#state, whole: true };
    this.#isSaving = true;
    records
      .saveLoss(state)
      .then(() => {
        if (this.isLost) return; // found out meanwhile
        this.#state = state;
        logger.log("info", "every range has been reported again", { regions: regions.size });
      })
      .catch((thrown: unknown) => {
        logger.log("warn", "could not record that PD's records are complete", {
          error: RheaError.from(thrown).message,
        });
      })
      .finally(() => (this.#isSaving = false));
  }

  async #rebuild(plan: RebuildPlan): Promise<void> {
    const { clusterId, records, ids, raiseReplicaCounts, logger, wallMs, onChanged } = this.#options;
    if (this.#state === undefined || !this.isLost) return;
    const { regions, nextId, wasBootstrapped } = plan;
    const nowMs = Math.floor(wallMs());
    await ids.endAt(nextId);
    await records.replaceRegions(regions);
    await records.removeOperations();
    const count = await this.#replaceStores(plan);
    // The configured replica counts were lost, and the defaults must not remove replicas.
    await raiseReplicaCounts(plan);
    for (const [storeId, ranges] of plan.pins) await records.savePins(storeId, ranges);
    // Also without any region leader, since stores may need PD before they serve. This overwrites a bootstrap made
    // since the loss. A null first region marks the metadata as rebuilt.
    const restore = plan.isRestoring === true ? { backup: "", since: nowMs, atBootstrap: false } : null;
    if (wasBootstrapped) await records.saveBootstrap({ clusterId, firstRegion: null, createdAt: nowMs, restore });
    await records.saveFeatureLevel(Math.max(plan.featureLevel, records.featureLevel));
    const state = { ...this.#state, rebuiltAt: nowMs };
    await records.saveLoss(state);
    this.#state = state;
    logger.log("info", "PD's records are rebuilt", { stores: count, regions: regions.length, nextId });
    onChanged();
  }

  /**
   * Persists the plan's accepted stores, and returns their number. Other recorded stores become tombstones, unless the
   * plan has gaps.
   */
  async #replaceStores({ stores, gaps, regions }: RebuildPlan): Promise<number> {
    const { cluster, records } = this.#options;
    const accepted = stores.filter(({ isAccepted }) => isAccepted).map(({ store }) => store);
    for (const store of accepted) {
      cluster.stores.putIdentity(store, 0);
      // Retire a replaced store now, or it would block its successor's address until it counts as down.
      if (hasSuccessor(store, stores)) {
        const hosted = regions.filter(({ peers }) => peers.some(({ storeId }) => storeId === store.storeId));
        cluster.stores.setDesiredState(store.storeId, retireStaleStore(hosted.length));
      }
      const record = cluster.stores.get(store.storeId);
      if (record !== undefined) await records.saveStore(record);
    }
    const wanted = new Set(accepted.map(({ storeId }) => storeId));
    const others = cluster.stores.all().filter(({ storeId }) => !wanted.has(storeId));
    // If a range is missing, one of these stores may hold it.
    if (gaps.length === 0) for (const store of others) await records.saveStore({ ...store, lifecycle: "tombstone" });
    return accepted.length;
  }
}
