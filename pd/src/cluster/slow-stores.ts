/**
 * Decides which stores are slow, by comparing their probes. Pure. docs/internals/slow-stores.md has the reasons.
 *
 * A store is marked once it has been an outlier for `CONFIRM_MS` longer than it has not, and is unmarked after `holdMs`
 * without being one. The comparison is with the median store, so a delay that all stores share marks none. A store
 * that reports recurring pauses is marked sooner, because it has confirmed them itself.
 */
import { withoutLoopLag, type StoreLatency } from "@rhea/proto";
import type { StoreView } from "./store.js";

/** A store is an outlier at this multiple of the median store, if it also reaches the cause's minimum. */
const OUTLIER_FACTOR = 5;
const MIN_MS = { cpu: 20, disk: 10, network: 20 } as const;
/** Hysteresis: a marked store remains an outlier down to this share of the threshold. */
const RECOVERY_RATIO = 0.8;
/** Below these, a store's own load explains no delay. */
const BUSY = { cpuPercent: 15, bytesPerSecond: 8 << 20 } as const;
const CONFIRM_MS = 6_000;
/** How long a marked store must be healthy. It doubles if the store is marked again within `relapse`. */
const HOLD_MS = { first: 60_000, max: 32 * 60_000, relapse: 10 * 60_000 } as const;
/** Pauses count only while this share of the stores has none, and can take all the leaders. */
const MIN_STEADY_RATIO = 1 / 3;
/** Pauses are confirmed in 2 s. That lets all stores report a pause that they share. */
const PAUSE_WEIGHT = 3;
const STALE_MS = 4_000;
const STALLED_MS = 3_000;

/** What PD remembers about one store between decisions. */
export interface SlowState {
  /**
   * Empty unless the store is marked as slow. The causes are persisted and sent to clients, and heartbeat-metrics.ts
   * lists them.
   */
  readonly cause: string;
  /** Rises while the store is an outlier, and falls otherwise. Invariant: 0 <= scoreMs <= CONFIRM_MS. */
  readonly scoreMs: number;
  /** Time since it was last both marked and an outlier; Infinity if never. */
  readonly healthyMs: number;
  readonly holdMs: number;
}

type Observed = Pick<StoreView, "storeId" | "isConnected" | "probes" | "stats" | "slowCause">;
type Sample = StoreLatency & { readonly bytesPerSecond: number; readonly snapshots: number };
type Median = Omit<Sample, "snapshots" | "pauseMs">;

/** The store's probe results, unless they are stale. */
export function currentLatency({ isConnected, probes }: Observed, nowMs: number): StoreLatency | undefined {
  return isConnected && probes !== undefined && nowMs - probes.atMs < STALE_MS ? probes.latency : undefined;
}

/** The cause that users see. A stalled disk is shown without comparison, and also for a store that has no probes. */
export function reportedSlowCause(store: Observed, nowMs: number): string {
  const latency = currentLatency(store, nowMs);
  const isStalled =
    latency === undefined
      ? store.isConnected && store.stats?.busyReasons.includes("disk_stalled") === true
      : withoutLoopLag(latency.syncMs, latency.loopLagMs) >= STALLED_MS;
  return isStalled ? "disk_stalled" : store.slowCause;
}

/** Advances every store's state by `elapsedMs`. A store without a state starts from its persisted mark. */
export function nextSlowStates(
  stores: readonly Observed[],
  states: ReadonlyMap<number, SlowState>,
  nowMs: number,
  elapsedMs: number,
): Map<number, SlowState> {
  const samples = stores.map((store) => sampleOf(store, nowMs));
  const reported = samples.filter((sample) => sample !== undefined);
  const median = medianOf(reported);
  const doPausesCount = reported.filter(({ pauseMs }) => pauseMs === 0).length >= MIN_STEADY_RATIO * reported.length;
  const next = new Map<number, SlowState>();
  for (const [index, { storeId, slowCause }] of stores.entries()) {
    const state = states.get(storeId) ?? initialState(slowCause);
    const sample = samples[index];
    if (sample === undefined) next.set(storeId, advance(state, "", elapsedMs));
    else if (doPausesCount && sample.pauseMs > 0) next.set(storeId, advance(state, "cpu", PAUSE_WEIGHT * elapsedMs));
    else next.set(storeId, advance(state, outlierCause(sample, median, state.cause), elapsedMs));
  }
  // If every connected store is marked, leaders have nowhere to go. While one store is confirmed as slow, those that
  // have recovered are therefore unmarked before their hold time ends.
  const areAllMarked = stores.every(({ storeId, isConnected }) => !isConnected || next.get(storeId)?.cause !== "");
  if (areAllMarked && [...next.values()].some(({ scoreMs }) => scoreMs === CONFIRM_MS))
    for (const [storeId, state] of next) if (state.scoreMs === 0) next.set(storeId, { ...state, cause: "" });
  return next;
}

function initialState(cause: string): SlowState {
  return { cause, scoreMs: 0, healthyMs: cause === "" ? Infinity : 0, holdMs: HOLD_MS.first };
}

function advance(state: SlowState, found: string, elapsedMs: number): SlowState {
  if (found === "") {
    const healthyMs = state.healthyMs + elapsedMs;
    const cause = healthyMs >= state.holdMs ? "" : state.cause;
    return { ...state, cause, healthyMs, scoreMs: Math.max(0, state.scoreMs - elapsedMs) };
  }
  const scoreMs = Math.min(CONFIRM_MS, state.scoreMs + elapsedMs);
  const cause = scoreMs === CONFIRM_MS ? found : state.cause;
  if (state.cause !== "") return { ...state, cause, scoreMs, healthyMs: 0 };
  if (cause === "") return { ...state, scoreMs };
  const isRelapse = state.healthyMs < state.holdMs + HOLD_MS.relapse;
  return { cause, scoreMs, healthyMs: 0, holdMs: isRelapse ? Math.min(2 * state.holdMs, HOLD_MS.max) : HOLD_MS.first };
}

/** Empty if the store is no outlier. `marked` is its present cause, which is kept for as long as it holds. */
function outlierCause(own: Sample, median: Median, marked: string): string {
  const syncMs = withoutLoopLag(own.syncMs, own.loopLagMs);
  // A delay that the store's own load explains does not count: moving its leaders would only make the next store slow.
  const isCpuBusy = own.cpuPercent > Math.max(BUSY.cpuPercent, median.cpuPercent);
  const isIoBusy = own.snapshots > 0 || own.bytesPerSecond > Math.max(BUSY.bytesPerSecond, 2 * median.bytesPerSecond);
  const checks = [
    ["cpu", own.loopLagMs, median.loopLagMs, isCpuBusy],
    ["disk", syncMs, median.syncMs, isIoBusy && syncMs < STALLED_MS],
    ["network", withoutLoopLag(own.roundTripMs, own.loopLagMs), median.roundTripMs, isIoBusy],
  ] as const;
  let found = "";
  for (const [cause, ownMs, medianMs, isBusy] of checks) {
    const thresholdMs = Math.max(MIN_MS[cause], OUTLIER_FACTOR * medianMs);
    if (cause === marked && ownMs >= RECOVERY_RATIO * thresholdMs) return cause;
    if (!isBusy && ownMs >= thresholdMs) found ||= cause;
  }
  return found;
}

function sampleOf(store: Observed, nowMs: number): Sample | undefined {
  const [latency, { stats }] = [currentLatency(store, nowMs), store];
  if (latency === undefined) return undefined;
  const intervalMs = stats === undefined ? 0 : stats.intervalEnd - stats.intervalStart;
  const bytesPerSecond = stats && intervalMs > 0 ? (1_000 * (stats.bytesWritten + stats.bytesRead)) / intervalMs : 0;
  const snapshots = stats ? stats.sendingSnapCount + stats.receivingSnapCount + stats.applyingSnapCount : 0;
  return { ...latency, bytesPerSecond, snapshots };
}

/** The lower median of each value, so that one of two stores can be an outlier. */
function medianOf(samples: readonly Sample[]): Median {
  const median = (name: keyof Sample, among = samples): number =>
    among.map((sample) => sample[name]).sort((a, b) => a - b)[(among.length - 1) >> 1] ?? 0;
  const answered = samples.filter(({ roundTripMs }) => roundTripMs > 0);
  return {
    syncMs: median("syncMs"),
    loopLagMs: median("loopLagMs"),
    roundTripMs: median("roundTripMs", answered),
    cpuPercent: median("cpuPercent"),
    bytesPerSecond: median("bytesPerSecond"),
  };
}
