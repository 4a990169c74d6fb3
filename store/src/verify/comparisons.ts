/**
 * Runs replica consistency checks for the regions that this store leads, on a schedule or on request, and serves
 * digests for other leaders' checks.
 */
import { RheaError, TaskQueue, type TimerHandle } from "@rhea/common";
import { DigestStatus, type DigestRequest, type DigestResponse } from "@rhea/proto";
import { execute } from "../region/region-handle.js";
import type { Region } from "../region/region.js";
import { compareRegion, type ComparingStore, type Comparison } from "./compare-region.js";
import { digestToProto } from "../region/verify/digest.js";
import type { PinnedStates } from "../region/verify/pinned-states.js";
import { isDivergent } from "../region/verify/classify.js";
import { CompareSchedule } from "./schedule.js";

/** What is needed of the store. */
export interface ComparisonsOptions extends Omit<ComparingStore, "execute" | "positionOf" | "digest"> {
  readonly states: PinnedStates;
  /** The interval between checks of each region; 0 means only on request. */
  readonly intervalMs: number;
  region(regionId: number): Region | undefined;
  regions(): Iterable<Region>;
  /** Whether scheduled checks should be postponed. */
  isBusy(): boolean;
}

/** A region whose replicas differ while nobody can say which are right. */
export interface Dispute {
  readonly regionId: number;
  readonly message: string;
}

/** Comparisons that this store leads at a time. */
const MAX_RUNNING = 2;
/** The interval at which the schedule is polled. */
const POLL_MS = 1_000;
/**
 * A poll visits every region, so the interval grows by this much per region led here, as long as all are still checked
 * in time.
 */
const DELAY_MS_PER_REGION = 5;

export class Comparisons {
  readonly #options: ComparisonsOptions;
  readonly #store: ComparingStore;
  readonly #schedule: CompareSchedule;
  readonly #running = new Map<number, Promise<Comparison>>();
  readonly #queue = new TaskQueue({ concurrency: MAX_RUNNING });
  readonly #disputes = new Map<number, string>();
  #throttledUntilMs = 0;
  #timer: TimerHandle | undefined;
  #isClosed = false;
  /**
   * Counts since startup: completed comparisons, and divergent or damaged replicas (the `odd_replicas_total` metric).
   */
  readonly counts = { compared: 0, divergent: 0 };

  constructor(options: ComparisonsOptions) {
    const { states, env, intervalMs } = options;
    this.#options = options;
    this.#store = {
      ...options,
      execute: async (regionId, command) => {
        const region = options.region(regionId);
        if (region !== undefined) return execute(region, command);
        throw new RheaError("REGION_NOT_FOUND", `region ${regionId} is not on store ${options.storeId}`, {
          details: { regionId },
        });
      },
      positionOf: (regionId, comparisonId) => states.positionOf(regionId, comparisonId),
      digest: (request) => this.digest(request),
    };
    this.#schedule = new CompareSchedule(intervalMs, (bound) => env.rng.int(bound));
  }

  /** Begins with the schedule, if there is one. */
  start(): void {
    const { env, intervalMs } = this.#options;
    if (intervalMs === 0 || this.#isClosed) return;
    this.#timer = env.scheduler.setTimer(Math.min(POLL_MS, intervalMs), () => {
      this.#poll();
      this.start();
    });
  }

  /** Regions led here whose last comparison found a difference that it could not settle. */
  disputes(): readonly Dispute[] {
    for (const regionId of this.#disputes.keys()) {
      if (this.#options.region(regionId)?.isLeader !== true) this.#disputes.delete(regionId);
    }
    return [...this.#disputes].map(([regionId, message]) => ({ regionId, message }));
  }

  /** Throws CLUSTER_MISMATCH for a caller of another cluster; 0 is any. */
  requireCluster(clusterId: number): void {
    const { storeId, clusterId: own } = this.#options;
    if (clusterId === 0 || clusterId === own) return;
    throw new RheaError("CLUSTER_MISMATCH", `store ${storeId} belongs to cluster ${own}, not ${clusterId}`);
  }

  /** Answers another store's request for a digest. */
  digest(request: DigestRequest): DigestResponse {
    this.requireCluster(request.clusterId);
    return digestResponse(this.#options.states, this.#options.region(request.regionId), request);
  }

  /**
   * Compares a region that is led here, or joins the comparison that runs. An unthrottled one follows it instead,
   * because a restore needs its last writes compared. Rejects as {@link compareRegion} does.
   */
  compare(regionId: number, isUnthrottled = false): Promise<Comparison> {
    const running = this.#running.get(regionId);
    if (running !== undefined && !isUnthrottled) return running;
    const run = () => this.#queue.run(() => compareRegion(this.#store, regionId, isUnthrottled));
    // A second comparison would replace the states that are pinned for the first.
    const started = (running?.then(run, run) ?? run())
      .then((comparison) => {
        this.#note(comparison);
        this.#requireNotSuperseded(comparison);
        return comparison;
      })
      .finally(() => {
        if (this.#running.get(regionId) === started) this.#running.delete(regionId);
      });
    this.#running.set(regionId, started);
    return started;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /**
   * A new leader's comparison replaces the states that were pinned for this one, which makes healthy replicas look
   * silent. The caller should ask that leader instead of reporting them.
   */
  #requireNotSuperseded({ regionId, verdict, replicas }: Comparison): void {
    const isIncomplete = verdict === "equal" && replicas.some(({ state }) => state === "silent");
    if (isIncomplete && this.#options.region(regionId)?.isLeader !== true)
      throw new RheaError("UNAVAILABLE", `region ${regionId}: its leader changed during the comparison: retry`);
  }

  #poll(): void {
    const { env, intervalMs } = this.#options;
    const nowMs = env.clock.monotonicMs();
    if (!this.#queue.isIdle || nowMs < this.#throttledUntilMs || this.#options.isBusy()) return;
    const led = [...this.#options.regions()].filter(({ isLeader }) => isLeader);
    this.#throttledUntilMs = nowMs + Math.min(DELAY_MS_PER_REGION * led.length, intervalMs / (2 * led.length));
    const regionId = this.#schedule.next(led, nowMs);
    if (regionId === undefined) return;
    this.compare(regionId).catch((error: unknown) => {
      const why = RheaError.from(error).message;
      env.logger.log("info", "could not compare replicas, will retry", { regionId, why });
    });
  }

  #note({ regionId, verdict, replicas, position }: Comparison): void {
    const { logger, clock } = this.#options.env;
    const isComplete = verdict === "equal" && replicas.every(({ state }) => state === "equal");
    this.#schedule.done(regionId, isComplete ? "complete" : "open", position.index, clock.monotonicMs());
    this.counts.compared++;
    const divergent = replicas.filter(isDivergent);
    this.counts.divergent += divergent.length;
    if (verdict !== "disputed") this.#disputes.delete(regionId);
    if (divergent.length === 0) return;
    const found = divergent.map(({ storeId, message }) => `store ${storeId}: ${message}`).join("; ");
    if (verdict === "disputed") this.#disputes.set(regionId, found);
    const outcomeText =
      verdict === "disputed"
        ? 'no quorum agrees on either state, so nothing was changed: choose one as described under "Replicas differ" in docs/operating/troubleshooting.md'
        : "the divergent replica is quarantined and will be replaced";
    logger.log("error", `region ${regionId}: its replicas differ: ${found}: ${outcomeText}`, { regionId });
  }
}

/** Says what is known here of a comparison's digest. `region`: this store's peer, undefined if there is none. */
function digestResponse(states: PinnedStates, region: Region | undefined, request: DigestRequest): DigestResponse {
  const { regionId, peerId, comparisonId, index } = request;
  const applied = region?.appliedIndex ?? 0;
  const response = (status: DigestStatus, message = ""): DigestResponse => ({ status, message, applied, digest: null });
  if (region?.peerId !== peerId) return response(DigestStatus.DIGEST_MISSING, `peer ${peerId} is not here`);
  const known = states.result(regionId, comparisonId, request.isUnthrottled);
  switch (known?.kind) {
    case "reading":
      return response(DigestStatus.DIGEST_READING);
    case "done":
      return { ...response(DigestStatus.DIGEST_DONE), digest: digestToProto(known.digest) };
    case "missing":
      return response(DigestStatus.DIGEST_MISSING, known.why);
    case undefined:
      break;
  }
  if (region.fault !== undefined) return response(DigestStatus.DIGEST_MISSING, region.fault.message);
  if (applied < index) return response(DigestStatus.DIGEST_BEHIND);
  const why = `it passed index ${index} in a snapshot or before a restart`;
  return response(DigestStatus.DIGEST_MISSING, why);
}
