/** Converts the counters in store and region heartbeats to rates per second. */
import type { RegionHealth, StoreInfo } from "@rhea/client";

/** A region with traffic reports about every 5 s, so an older heartbeat means that the region is idle. */
const FRESH_MS = 8_000;

/** `rheactl top` prints these fields in its JSON output, so their names are public. */
export type Rates = Readonly<Record<"keysWritten" | "keysRead" | "bytesWritten" | "bytesRead", number>>;

/** Builds all four rates, rounded to a tenth. */
function ratesBy(rate: (name: keyof Rates) => number): Rates {
  const rounded = (name: keyof Rates) => Math.round(rate(name) * 10) / 10;
  return {
    keysWritten: rounded("keysWritten"),
    keysRead: rounded("keysRead"),
    bytesWritten: rounded("bytesWritten"),
    bytesRead: rounded("bytesRead"),
  };
}

function ratesOf(counts: Partial<Rates> | null | undefined, intervalMs: number, ageMs: number): Rates {
  return ratesBy((name) => (intervalMs > 0 && ageMs <= FRESH_MS ? ((counts?.[name] ?? 0) * 1_000) / intervalMs : 0));
}

export function sumRates(all: readonly Rates[]): Rates {
  return ratesBy((name) => all.reduce((sum, rates) => sum + rates[name], 0));
}

/** Zero for a disconnected store. Every replica counts a write, so sum over regions to get the cluster's rate. */
export function storeRates({ stats, connected, lastHeartbeatMsAgo }: StoreInfo): Rates {
  return ratesOf(stats, stats === null || !connected ? 0 : stats.intervalEnd - stats.intervalStart, lastHeartbeatMsAgo);
}

/** The reads that a region's followers and learners serve. */
export function followerRates(health: RegionHealth | undefined): Rates {
  return sumRates((health?.followerReads ?? []).map((reads) => ratesOf(reads, reads.intervalMs, 0)));
}

/** A write counts once; reads count whichever replica served them. */
export function regionRates(health: RegionHealth | undefined): Rates {
  const leader = ratesOf(health?.traffic, health?.traffic?.intervalMs ?? 0, health?.reportedMsAgo ?? 0);
  return sumRates([leader, followerRates(health)]);
}
