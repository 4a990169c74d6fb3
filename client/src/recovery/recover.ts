/**
 * Runs a forced recovery. Each step follows from what the stores report, so an interrupted run is simply repeated. A
 * step must have finished on all surviving stores before the next begins:
 *
 * 1. Enter recovery mode, in which stores serve nobody, so that the plan rests on state that nothing else changes.
 * 2. Commit on the stores, and then in PD. An abort is refused once any store has committed.
 * 3. Reset the chosen replicas, discard the others, and raise the counters above what lost writes may have used.
 * 4. Leave recovery mode. No region may serve earlier, or it could issue a revision or sequence number twice.
 */
import { RheaError, sleep, retry } from "@rhea/common";
import { MIN_LEVEL, PdMethods, RecoveryMethods, type RepairReplicasRequestInit, type Store } from "@rhea/proto";
import type { RecoveryAdmin, RecoveryOptions, RecoveryPlan } from "./api.js";
import { nextResets, votersOf, type Replica } from "./plan.js";
import { checkMargins, keysOf, planFrom, requireConfirmed, summarize } from "./summary.js";
import {
  POLL_MS,
  callStore,
  isTransient,
  locate,
  pollStores,
  refusal,
  replicasOf,
  collectReports,
} from "./store-reports.js";
import type { Dependencies, Report, ClusterReports } from "./store-reports.js";

/** How long a step is retried. A store restarts and replays its log within this time. */
const STEP_MS = 120_000;
const CALL_MS = 10_000;
const REPAIR_MS = 60_000;
/** Keeps a request with the longest keys below the limit of 2 MiB. */
const BATCH_REGIONS = 200;

export function recoveryCalls(dependencies: Dependencies): RecoveryAdmin {
  const { clock } = dependencies;
  return {
    async planRecovery(options = {}) {
      checkMargins(options);
      const plan = summarize(await collectReports(dependencies, options.lost), options, clock.wallMs());
      requireConfirmed(plan, options);
      return plan;
    },
    async recover(options = {}) {
      checkMargins(options);
      const collected = await collectReports(dependencies, options.lost ?? []);
      const plan = summarize(collected, options, clock.wallMs());
      requireConfirmed(plan, options);
      return plan.isNeeded ? new Recovery(dependencies, collected).run(plan, options) : plan;
    },
    async abortRecovery() {
      const collected = await pollStores(dependencies);
      if (collected.reports.length === 0) throw new RheaError("UNAVAILABLE", "cannot abort: no store answers");
      const reports = collected.reports.filter(({ marker }) => marker !== null);
      if (reports.some(({ marker }) => marker?.isCommitted))
        throw new RheaError(
          "OPERATION_REFUSED",
          "cannot abort: the recovery may already have changed PD or replicas: run recover again to finish it, or restore a backup into a new cluster",
        );
      await new Recovery(dependencies, { ...collected, reports }).abort();
      return { aborted: reports.map(({ store }) => store.name), unreachable: collected.lost.map(({ name }) => name) };
    },
  };
}

class Recovery {
  readonly #dependencies: Dependencies;
  readonly #collected: ClusterReports;
  #survivors: readonly Store[];

  constructor(dependencies: Dependencies, collected: ClusterReports) {
    this.#dependencies = dependencies;
    this.#collected = collected;
    this.#survivors = collected.reports.map(({ store }) => store);
  }

  async run(preview: RecoveryPlan, options: RecoveryOptions): Promise<RecoveryPlan> {
    const { lost, tombstones } = this.#collected;
    const marker = { survivors: this.#survivors.map(({ storeId }) => storeId), resetsAll: preview.resetsAll };
    try {
      await this.#retry(() =>
        this.#onAll((store) => callStore(this.#dependencies, store, RecoveryMethods.Enter, { marker }, CALL_MS)),
      );
      const reports = await this.#retry(() => this.#settledReports());
      const plan = summarize({ ...this.#collected, reports }, options, this.#dependencies.clock.wallMs());
      // Applying the logs may have split regions, so their ids are not compared again.
      requireConfirmed({ ...plan, regions: [] }, options);
      await this.#retry(() =>
        this.#onAll((store) => callStore(this.#dependencies, store, RecoveryMethods.Commit, {}, CALL_MS)),
      );
      await this.#retry(() => this.#commit(reports));
      for (let isDone = false; !isDone;) isDone = await this.#retry(() => this.#repair(plan));
      const outcome = {
        survivors: reports.map(({ store }) => store),
        lost: [...lost, ...tombstones].map(({ storeId }) => storeId),
      };
      // Only a restarted store answers the second call.
      for (let round = 0; round < 2; round++)
        await this.#retry(() =>
          this.#onAll((store) => callStore(this.#dependencies, store, RecoveryMethods.Leave, outcome, CALL_MS)),
        );
      return { ...plan, stores: preview.stores };
    } catch (cause) {
      const { code, message } = RheaError.from(cause);
      throw new RheaError(code, `${message}; stores stay in recovery mode until you run recover again`, { cause });
    }
  }

  /** Does not wait for the restarts, because a stale store may exit. */
  async abort(): Promise<void> {
    await this.#onAll((store) =>
      this.#retry(() => callStore(this.#dependencies, store, RecoveryMethods.Abort, {}, CALL_MS)),
    );
  }

  /** Throws SERVER_BUSY until all committed entries are applied. */
  #settledReports(): Promise<Report[]> {
    return this.#onAll(async (store) => {
      const report = await callStore(this.#dependencies, store, RecoveryMethods.Report, {}, CALL_MS);
      if (report.marker === null) throw refusal("it has left recovery mode, so another recovery may be running");
      const busy = report.replicas.find(({ isApplying }) => isApplying)?.region;
      if (busy) throw new RheaError("SERVER_BUSY", `region ${busy.regionId} is still applying its log`);
      return { ...report, store: report.store ?? store };
    });
  }

  /** From here on, the lost stores cannot return. */
  async #commit(reports: readonly Report[]): Promise<void> {
    const { pd, timeoutMs } = this.#dependencies;
    const { lost } = this.#collected;
    const replicas = replicasOf(reports).filter(({ hasData }) => hasData);
    const survivors = reports.map(({ store }) => store);
    const voterCounts = replicas.map((replica) => votersOf(replica).length).sort((a, b) => a - b);
    const request = {
      header: pd.header,
      survivors,
      lost,
      highestId: highest([
        ...[...survivors, ...lost].map(({ storeId }) => storeId),
        ...replicas.flatMap(({ regionId, peers }) => [regionId, ...peers.map(({ peerId }) => peerId)]),
      ]),
      featureLevel: Math.max(MIN_LEVEL, ...reports.map(({ featureLevel }) => featureLevel)),
      replicas: voterCounts[voterCounts.length >> 1] ?? 0,
      learners: reports.flatMap(({ learners }) => learners ?? []),
    };
    await pd.call(PdMethods.CommitRecovery, request, { timeoutMs });
  }

  /** Returns false if another round is needed: a reset applies the rest of a log, which may split or merge regions. */
  async #repair({ revisionMargin, sequenceMargin }: RecoveryPlan): Promise<boolean> {
    const reports = await this.#settledReports();
    const plan = planFrom(reports);
    const pending = nextResets(plan);
    await this.#send(pending, (batch) => ({ reset: batch.map(({ regionId }) => regionId) }));
    if (pending.length > 0) return false;
    const discards = plan.discards.map(({ replica, successor }) => ({ ...replica, confVer: successor.confVer }));
    await this.#send(discards, (batch) => ({ discard: batch.map(regionOf) }));
    // One floor for all regions, because a lost merge may have raised any revision to its neighbour's.
    const revision = highest(replicasOf(reports).map((replica) => replica.revision)) + revisionMargin;
    const counters = { revision, sequenceMargin, keyspaceMargin: revisionMargin };
    const finished = plan.resets.map(({ kept, ...range }) => ({ ...kept, ...range }));
    await this.#send(finished, (batch) => ({ finish: batch.map(regionOf), ...counters }));
    return true;
  }

  async #send(replicas: readonly Replica[], request: (batch: Replica[]) => RepairReplicasRequestInit): Promise<void> {
    await this.#onAll(async (store) => {
      const own = replicas.filter(({ storeId }) => storeId === store.storeId);
      while (own.length > 0)
        await callStore(
          this.#dependencies,
          store,
          RecoveryMethods.Repair,
          request(own.splice(0, BATCH_REGIONS)),
          REPAIR_MS,
        );
    });
  }

  /** Waits for all stores even if one fails, so that no call overlaps the next step. */
  async #onAll<T>(call: (store: Store) => Promise<T>): Promise<T[]> {
    return (await Promise.allSettled(this.#survivors.map(call))).map((result, at) => {
      if (result.status === "fulfilled") return result.value;
      const cause = RheaError.from(result.reason);
      throw new RheaError(cause.code, `store ${this.#survivors[at]?.name ?? ""}: ${cause.message}`, { cause });
    });
  }

  async #retry<T>(step: () => Promise<T>): Promise<T> {
    const { clock, scheduler } = this.#dependencies;
    const untilMs = clock.monotonicMs() + STEP_MS;
    return retry(step, {
      isRetryable: (error) => isTransient(error) && clock.monotonicMs() <= untilMs,
      beforeRetry: async () => {
        await sleep(scheduler, POLL_MS);
        const { stores, connected } = await locate(this.#dependencies);
        const running = stores.filter(({ storeId }) => connected.includes(storeId));
        this.#survivors = this.#survivors.map((old) => running.find(({ storeId }) => storeId === old.storeId) ?? old);
      },
    });
  }
}

const highest = (numbers: readonly number[]): number => numbers.reduce((a, b) => Math.max(a, b), 0);

function regionOf(replica: Replica) {
  const { regionId, confVer, version } = replica;
  return { regionId, ...keysOf(replica), epoch: { confVer, version } };
}
