/**
 * Derives latency and per-keyspace usage, which heartbeats do not carry, from two scrapes of the stores. The patterns
 * here depend on the order in which a store prints its labels.
 */
import type { TenantLoad } from "@rhea/client";
import type { TenantUsage } from "../api.js";

export interface Scrape {
  readonly atMs: number;
  /** Values by series, such as `request_seconds_bucket{type="read",operation="get",le="0.01"}`. */
  readonly series: ReadonlyMap<string, number>;
  /** By name. */
  readonly keyspaces: ReadonlyMap<string, TenantLoad>;
}

export interface StoreMetrics {
  /** Null if there were no such requests. */
  readonly p99Ms: { readonly reads: number | null; readonly writes: number | null };
  readonly keyspaces: ReadonlyMap<string, TenantUsage>;
}

const SERIES = /^rhea_store_(request_seconds_bucket\{.*\}) (\S+)$/gm;
/** Long polls, whose duration is not latency. */
const LONG_POLL =
  /"read",operation="(?:changes|lock|watch_lock|reserve)"|operation="etcd_\w*(?:watch|campaign|observe|(?<!un)lock)"/;

/** Extracts the series that the dashboard uses from the text exposition format. */
export function parseMetrics(text: string): Scrape["series"] {
  return new Map(Array.from(text.matchAll(SERIES), ([, series = "", value]) => [series, Number(value)]));
}

/**
 * Interpolates within a bucket, as Prometheus' histogram_quantile does. `buckets` maps upper bounds to cumulative
 * counts.
 */
function p99(buckets: ReadonlyMap<number, number>): number | null {
  const rank = 0.99 * (buckets.get(Infinity) ?? 0);
  if (rank === 0) return null;
  let [lower, below] = [0, 0];
  for (const [upper, count] of [...buckets].sort(([a], [b]) => a - b)) {
    if (upper === Infinity) break;
    if (count >= rank) return lower + ((upper - lower) * (rank - below)) / (count - below);
    [lower, below] = [upper, count];
  }
  return lower;
}

/** Sums over the stores. A store without an earlier scrape contributes only its gauges. */
export function aggregateMetrics(stores: readonly { before: Scrape | undefined; after: Scrape }[]): StoreMetrics {
  const [reads, writes] = [new Map<number, number>(), new Map<number, number>()];
  const keyspaces = new Map<string, TenantUsage>();
  for (const { after, before = after } of stores) {
    const seconds = Math.max(1, after.atMs - before.atMs) / 1_000;
    for (const [series, value] of after.series) {
      const rate = Math.max(0, value - (before.series.get(series) ?? 0)) / seconds;
      const [, type, bound] = /^request_seconds_bucket\{type="(read|write)".*le="(.+)"/.exec(series) ?? [];
      if (type !== undefined && !LONG_POLL.test(series)) {
        const buckets = type === "read" ? reads : writes;
        const boundMs = bound === "+Inf" ? Infinity : Number(bound) * 1_000;
        buckets.set(boundMs, (buckets.get(boundMs) ?? 0) + rate);
      }
    }
    for (const [name, load] of after.keyspaces) {
      const rateOf = (field: "busyMs" | "rejected") =>
        Math.max(0, load[field] - (before.keyspaces.get(name)?.[field] ?? 0)) / seconds;
      const usage = keyspaces.get(name) ?? { cpuCores: 0, memoryBytes: 0, queueDelayMs: 0, rejectedPerSecond: 0 };
      keyspaces.set(name, usage);
      usage.cpuCores += rateOf("busyMs") / 1_000;
      usage.rejectedPerSecond += rateOf("rejected");
      usage.memoryBytes += load.memoryBytes;
      usage.queueDelayMs = Math.max(usage.queueDelayMs, load.queueDelayMs);
    }
  }
  return { p99Ms: { reads: p99(reads), writes: p99(writes) }, keyspaces };
}
