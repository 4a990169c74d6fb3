/**
 * What a PD leader does about records that are lost or old: notes it durably, hears the stores without serving them, rebuilds when a person asks,
 * and holds scheduling back until every range has been reported, or is as good as lost. Each change of state begins a new coordinator, so nothing of before is left in
 * memory.
 */
import { RheaError, type Logger } from "@rhea/common";
import type { PdLoss, StoreToPd } from "@rhea/proto";
import type { Cluster, StoreIdentity } from "../cluster/index.js";
import type { IdSource, Records } from "../metadata/index.js";
import { judgeReport, judgeStore, makeSurvey, Testimonies, type Survey } from "../rebuild/index.js";
import { leftBehind } from "./left-behind.js";

export interface RecordsLossOptions {
  readonly clusterId: number;
  readonly cluster: Cluster;
  readonly records: Records;
  readonly ids: IdSource;
  /** In force by PD's own records. */
  readonly featureLevel: () => number;
  /** Has every region have at least so many voters and learners from now on. */
  readonly keepCopies: (counts: Pick<Survey, "replicas" | "learners">) => Promise<void>;
  readonly isBootstrapped: () => boolean;
  /** The records are those that stores with data gave back. */
  readonly wasRebuilt: boolean;
  readonly persisted: PdLoss | undefined;
  readonly wallMs: () => number;
  readonly logger: Logger;
  /** The records say something else now: this coordinator must end and another begin. */
  readonly onChanged: () => void;
}

/** Whether a store is silent, and a later one speaks under its name and at its address. */
function hasSuccessor({ storeId, name, address }: StoreIdentity, stores: Survey["stores"]): boolean {
  const there = stores.filter(
    ({ isHeard, isTaken, store }) => isHeard && isTaken && store.name === name && store.address === address,
  );
  return there.length > 0 && there.every(({ store }) => store.storeId > storeId);
}

/** The state of the loss, if there was one. */
export class RecordsLoss {
  readonly testimonies = new Testimonies();
  /** By id: stores that cannot register because they were rejected or are in recovery mode. */
  readonly announced = new Map<number, { readonly store: StoreIdentity; readonly atMs: number }>();
  readonly #options: RecordsLossOptions;
  readonly #strangers = new Set<string>();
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

  /** Nothing is served, given out, scheduled or destroyed until the records are rebuilt. */
  get isOpen(): boolean {
    return this.#state?.rebuiltAt === 0;
  }

  /**
   * Nothing is scheduled or destroyed: the records are lost, or rebuilt and not every range has been reported yet. What stays away for longer than a
   * store may be silent is taken for lost, as a store is, and keeps repair from the rest no more.
   */
  get holdsScheduling(): boolean {
    if (this.#state?.whole !== false) return false;
    const { cluster, wallMs } = this.#options;
    return this.isOpen || wallMs() - this.#state.rebuiltAt <= cluster.settings.maxDownTimeMs;
  }

  /** What is the matter and the way out, in words. */
  describe(): string {
    return (
      `PD has lost its records (${this.#state?.evidence ?? ""}): the stores keep serving their data; ` +
      "run rheactl pd rebuild (on Kubernetes: kubectl rhea pd NAME rebuild)"
    );
  }

  /** Throws PD_RECORDS_LOST while the records are lost. */
  requireRecords(): void {
    if (this.isOpen) throw new RheaError("PD_RECORDS_LOST", this.describe());
  }

  /** Judges a store that registers. Throws PD_RECORDS_LOST if it shows that records are lost, OPERATION_REFUSED for a store of another cluster. */
  async admit(store: StoreIdentity, hasHistory: boolean): Promise<void> {
    this.requireRecords();
    const { cluster, ids, isBootstrapped, wasRebuilt, logger } = this.#options;
    const judgement = judgeStore(store, hasHistory, {
      isBootstrapped: isBootstrapped(),
      wasRebuilt,
      nextId: ids.next,
      knownUuid: cluster.stores.get(store.storeId)?.uuid,
      holders: cluster.stores.all().filter(({ storeId }) => cluster.regions.usage(storeId).regionIds.size > 0).length,
      strangers: this.#strangers.size - (this.#strangers.has(store.uuid) ? 1 : 0),
    });
    if (judgement.kind === "lost") {
      await this.declare(judgement.why);
      this.requireRecords();
    }
    if (judgement.kind !== "stranger") return;
    if (!this.#strangers.has(store.uuid))
      logger.log("warn", "a store of another cluster was refused", { storeId: store.storeId, why: judgement.why });
    this.#strangers.add(store.uuid);
    throw new RheaError(
      "OPERATION_REFUSED",
      `${judgement.why}: it belongs to another cluster (check its pd and clusterId), or this PD has an old copy of its records ` +
        "(delete PD's data, so that it starts with none, and run rheactl pd rebuild)",
    );
  }

  /** Looks at what a registered store reports, before anything follows from it. Returns whether it shows that records are lost. */
  isShownBy(storeId: number, report: StoreToPd): boolean {
    if (this.isOpen) return true;
    const { cluster, ids, wasRebuilt } = this.#options;
    const isKnownStore = (other: number): boolean => wasRebuilt || cluster.stores.get(other) !== undefined;
    const evidence = judgeReport(storeId, report, ids.next, isKnownStore);
    if (evidence === undefined) return false;
    this.declare(evidence).catch((thrown: unknown) => {
      const { code, message } = RheaError.from(thrown);
      this.#options.logger.log("warn", "could not record the loss of PD's records", { code, error: message });
    });
    return true;
  }

  /** Serves nothing from now on, notes durably that the records are lost, and ends this coordinator. */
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
    return makeSurvey(this.testimonies.all(), cluster.stores.all(), ids.next);
  }

  /** Writes the survey's records, the end of the loss last: cut short, it is begun again. Calls at the same time share one run. */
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
    const { clusterId, records, ids, featureLevel, keepCopies, logger, wallMs, onChanged } = this.#options;
    if (this.#state === undefined || !this.isOpen) return;
    const { regions, nextId, hasBegun } = survey;
    const nowMs = Math.floor(wallMs());
    await ids.endAt(nextId);
    await records.replaceRegions(regions);
    await records.removeOperations();
    const count = await this.#replaceStores(survey);
    // What somebody wanted once is lost, but not a copy of the data by that.
    await keepCopies(survey);
    for (const [storeId, ranges] of survey.pins) await records.savePins(storeId, ranges);
    // Also without any leader: stores that wait for PD's word may only begin to serve after it. Whoever began a cluster meanwhile began another one,
    // and that no first region is named tells a cluster that was learned from one that began here.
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
        cluster.stores.setIntent(store.storeId, leftBehind(held.length));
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
