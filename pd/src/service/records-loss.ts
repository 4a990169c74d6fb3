/**
 * Handles lost or rolled-back metadata (records) on PD's leader: persists that state, collects the stores' reports without serving them, and rebuilds
 * on an administrator's request. Scheduling stays paused until every range has reported or timed out. Each state change starts a new coordinator, so
 * nothing stale stays in memory.
 */
import { RheaError, type Logger } from "@rhea/common";
import type { PdLoss, StoreToPd } from "@rhea/proto";
import type { Cluster, StoreIdentity } from "../cluster/index.js";
import type { IdSource, Records } from "../metadata/index.js";
import { findLossEvidence, classifyStore, makeSurvey, StoreReports, type Survey } from "../rebuild/index.js";
import { retireStaleStore } from "./stale-store.js";

export interface RecordsLossOptions {
  readonly clusterId: number;
  readonly cluster: Cluster;
  readonly records: Records;
  readonly ids: IdSource;
  /** In force by PD's own records. */
  readonly featureLevel: () => number;
  /** Raises the configured numbers of voters and learners to at least these. */
  readonly raiseReplicaCounts: (counts: Pick<Survey, "replicas" | "learners">) => Promise<void>;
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
function hasSuccessor({ storeId, name, address }: StoreIdentity, stores: Survey["stores"]): boolean {
  const there = stores.filter(
    ({ isHeard, isTaken, store }) => isHeard && isTaken && store.name === name && store.address === address,
  );
  return there.length > 0 && there.every(({ store }) => store.storeId > storeId);
}

/** The state of the loss, if there was one. */
export class RecordsLoss {
  readonly storeReports = new StoreReports();
  /** By id: stores that cannot register because they were rejected or are in recovery mode. */
  readonly announced = new Map<number, { readonly store: StoreIdentity; readonly atMs: number }>();
  readonly #options: RecordsLossOptions;
  readonly #foreignStores = new Set<string>();
  #state: PdLoss | undefined;
  #rebuilding: Promise<void> | undefined;
  #isSaving = false;

  constructor(options: RecordsLossOptions) {
    this.#options = options;
    this.#state = options.persisted;
  }

  /** Undefined: the records were never lost. */
  get state(): PdLoss | undefined {
    return this.#state;
  }

  /** Nothing is served, allocated, scheduled or destroyed until the records are rebuilt. */
  get isOpen(): boolean {
    return this.#state?.rebuiltAt === 0;
  }

  /**
   * Nothing is scheduled or destroyed while the metadata is lost, or rebuilt with ranges still unreported. After `maxDownTimeMs` those count as lost,
   * and no longer block the repair of others.
   */
  get holdsScheduling(): boolean {
    if (this.#state?.whole !== false) return false;
    const { cluster, wallMs } = this.#options;
    return this.isOpen || wallMs() - this.#state.rebuiltAt <= cluster.settings.maxDownTimeMs;
  }

  /** The problem and its remedy, for error messages. */
  describe(): string {
    return (
      `PD has lost its records (${this.#state?.evidence ?? ""}): the stores keep serving their data; ` +
      "run rheactl pd rebuild (on Kubernetes: kubectl rhea pd NAME rebuild)"
    );
  }

  /** Throws PD_RECORDS_LOST while the metadata is lost. */
  requireRecords(): void {
    if (this.isOpen) throw new RheaError("PD_RECORDS_LOST", this.describe());
  }

  /** Checks a registering store. Throws PD_RECORDS_LOST if it shows that metadata is lost, OPERATION_REFUSED if it belongs to another cluster. */
  async admit(store: StoreIdentity, hasHistory: boolean): Promise<void> {
    this.requireRecords();
    const { cluster, ids, isBootstrapped, wasRebuilt, logger } = this.#options;
    const classification = classifyStore(store, hasHistory, {
      isBootstrapped: isBootstrapped(),
      wasRebuilt,
      nextId: ids.next,
      knownUuid: cluster.stores.get(store.storeId)?.uuid,
      holders: cluster.stores.all().filter(({ storeId }) => cluster.regions.usage(storeId).regionIds.size > 0).length,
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

  /** Looks at what a registered store reports, before anything follows from it. Returns whether it shows that metadata is lost. */
  isShownBy(storeId: number, report: StoreToPd): boolean {
    if (this.isOpen) return true;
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
  async declare(evidence: string): Promise<void> {
    const { records, logger, wallMs, onChanged } = this.#options;
    const before = this.#state;
    this.#state = { since: Math.floor(wallMs()), evidence, rebuiltAt: 0, whole: false };
    try {
      await records.saveLoss(this.#state);
    } catch (error) {
      this.#state = before; // most likely another member leads, and knows more
      throw error;
    }
    logger.log("error", "PD has lost its records: run rheactl pd rebuild", { evidence });
    onChanged();
  }

  /** What the stores that are connected say now. */
  survey(): Survey {
    const { cluster, ids } = this.#options;
    return makeSurvey(this.storeReports.all(), cluster.stores.all(), ids.next);
  }

  /** Persists the survey. The loss marker is cleared last, so an interrupted rebuild can be repeated. Concurrent calls share one run. */
  rebuild(survey: Survey): Promise<void> {
    this.#rebuilding ??= this.#rebuild(survey).finally(() => (this.#rebuilding = undefined));
    return this.#rebuilding;
  }

  /** Forgets all regions and operations, and ends this coordinator. After a forced recovery, the stores may have older regions than PD. */
  async forgetRegions({ nextId, featureLevel }: Pick<Survey, "nextId" | "featureLevel">): Promise<void> {
    const { records, ids, onChanged } = this.#options;
    await ids.endAt(nextId);
    await records.replaceRegions([]);
    await records.removeOperations();
    await records.saveFeatureLevel(Math.max(featureLevel, this.#options.featureLevel()));
    onChanged();
  }

  /** Notes that the records are whole once every range has been reported by its leader. */
  noteProgress(): void {
    const { cluster, records, logger, isBootstrapped } = this.#options;
    if (this.#state === undefined || this.isOpen || this.#state.whole || this.#isSaving) return;
    const { regions } = cluster;
    const isWhole = regions.findHole() === undefined && regions.reportedCount === regions.size;
    if (!isWhole && isBootstrapped()) return;
    const state = { ...this.#state, whole: true };
    this.#isSaving = true;
    records
      .saveLoss(state)
      .then(() => {
        if (this.isOpen) return; // found out meanwhile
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

  async #rebuild(survey: Survey): Promise<void> {
    const { clusterId, records, ids, featureLevel, raiseReplicaCounts, logger, wallMs, onChanged } = this.#options;
    if (this.#state === undefined || !this.isOpen) return;
    const { regions, nextId, hasBegun } = survey;
    const nowMs = Math.floor(wallMs());
    await ids.endAt(nextId);
    await records.replaceRegions(regions);
    await records.removeOperations();
    const count = await this.#replaceStores(survey);
    // The configured replica counts were lost, and the defaults must not remove replicas.
    await raiseReplicaCounts(survey);
    for (const [storeId, ranges] of survey.pins) await records.savePins(storeId, ranges);
    // Also without any region leader, since stores may need PD before they serve. This overwrites a bootstrap made since the loss. A null first region
    // marks the metadata as rebuilt.
    if (hasBegun) await records.saveBootstrap({ clusterId, firstRegion: null, createdAt: nowMs });
    await records.saveFeatureLevel(Math.max(survey.featureLevel, featureLevel()));
    const state = { ...this.#state, rebuiltAt: nowMs };
    await records.saveLoss(state);
    this.#state = state;
    logger.log("info", "PD's records are rebuilt", { stores: count, regions: regions.length, nextId });
    onChanged();
  }

  /** Returns how many stores there are now. One that only PD had in its records and that holds no range is not of this cluster any more, or never was. */
  async #replaceStores({ stores, gaps, regions }: Survey): Promise<number> {
    const { cluster, records } = this.#options;
    const taken = stores.filter(({ isTaken }) => isTaken).map(({ store }) => store);
    for (const store of taken) {
      cluster.stores.putIdentity(store, 0);
      // Else it would keep its successor from their address until it counts as down.
      if (hasSuccessor(store, stores)) {
        const held = regions.filter(({ peers }) => peers.some(({ storeId }) => storeId === store.storeId));
        cluster.stores.setIntent(store.storeId, retireStaleStore(held.length));
      }
      const record = cluster.stores.get(store.storeId);
      if (record !== undefined) await records.saveStore(record);
    }
    const wanted = new Set(taken.map(({ storeId }) => storeId));
    const others = cluster.stores.all().filter(({ storeId }) => !wanted.has(storeId));
    // With a gap it may be the one that fills it.
    if (gaps.length === 0) for (const store of others) await records.saveStore({ ...store, lifecycle: "tombstone" });
    return taken.length;
  }
}
