/** Collects the results of `rheactl bench`, and renders them as JSON or text. */
import { renderTable, type ErrorCode, type RheaError } from "@rhea/common";
import { Latencies } from "../load/index.js";
import { CALL_KINDS, type CallKind, type Workload } from "./workload.js";

const BAR_WIDTH = 40;

/** Counts the calls of a run. Only those that succeeded have a latency. */
export class BenchStats {
  readonly latencies = { put: new Latencies(), get: new Latencies(), scan: new Latencies() };
  succeeded = 0;
  readonly failed = { put: 0, get: 0, scan: 0, all: 0 };
  readonly errors: Partial<Record<ErrorCode, number>> = {};
  firstError: RheaError | undefined;
  /** Calls of a fixed rate that were left out because too many were waiting. */
  notSent = 0;

  succeed(kind: CallKind, ms: number): void {
    this.latencies[kind].add(ms);
    this.succeeded++;
  }

  fail(kind: CallKind, error: RheaError): void {
    this.failed[kind]++;
    this.failed.all++;
    this.errors[error.code] = (this.errors[error.code] ?? 0) + 1;
    this.firstError ??= error;
  }
}

const rounded = (value: number): number => Number(value.toFixed(3));

/** The result of a run that took `seconds`. */
export function reportOf(workload: Workload, prefix: string, stats: BenchStats, seconds: number) {
  const { mix, distribution, keys, valueBytes, scanLength, loadModel } = workload;
  const summarize = (kind: CallKind | "all") => {
    const latencies = kind === "all" ? Latencies.sum(Object.values(stats.latencies)) : stats.latencies[kind];
    const at = (share: number): number => rounded(latencies.quantile(share));
    return {
      kind,
      succeeded: latencies.count,
      failed: stats.failed[kind],
      perSecond: seconds === 0 ? 0 : rounded(latencies.count / seconds),
      latencyMs: { p50: at(0.5), p90: at(0.9), p99: at(0.99), p999: at(0.999), max: at(1) },
      histogram: latencies.histogram().map(({ belowMs, count }) => ({ belowMs: rounded(belowMs), count })),
    };
  };
  const [concurrency, rate] = "outstanding" in loadModel ? [loadModel.outstanding, null] : [null, loadModel.perSecond];
  return {
    settings: { mix, distribution, keys, valueBytes, scanLength, concurrency, rate, prefix },
    seconds: rounded(seconds),
    calls: CALL_KINDS.filter((kind) => mix[kind] > 0).map(summarize),
    total: summarize("all"),
    errors: stats.errors,
    notSent: stats.notSent,
  };
}

export type BenchReport = ReturnType<typeof reportOf>;

export function renderReport({ settings, seconds, calls, total, notSent }: BenchReport): string {
  const { keys, distribution, valueBytes, concurrency, rate } = settings;
  const loadModel =
    rate === null ? `${concurrency ?? 0} calls at a time` : `${rate} calls a second, timed from their planned start`;
  const rows = (calls.length > 1 ? [...calls, total] : calls).map(
    ({ kind, succeeded, failed, perSecond, latencyMs }) => [
      ...[kind, succeeded, failed, Math.round(perSecond)],
      ...Object.values(latencyMs).map((ms) => `${ms.toFixed(2)} ms`),
    ],
  );
  const highest = Math.max(...total.histogram.map(({ count }) => count));
  const bars = total.histogram.map(({ belowMs, count }) => [
    `< ${Number(belowMs.toPrecision(3))} ms`,
    count,
    "#".repeat(Math.ceil((count / highest) * BAR_WIDTH)),
  ]);
  return [
    `${seconds.toFixed(1)} s, ${loadModel}, ${keys} keys (${distribution}), values of ${valueBytes} bytes\n`,
    renderTable(["CALL", "DONE", "FAILED", "PER SECOND", "P50", "P90", "P99", "P99.9", "MAX"], rows),
    ...(notSent === 0 ? [] : [`${notSent} more calls were due but not sent, because too many were waiting\n`]),
    renderTable(["LATENCY", "CALLS", ""], bars),
  ].join("\n");
}
