/** The counts of heartbeats as rates per second. Pure. */
import type { RegionHealth, StoreInfo } from "@rhea/client";

/** A busy region reports about every 5 s, and an idle one rarely. An older report counts as no traffic. */
const FRESH_MS = 8_000;

const COUNTS = ["keysWritten", "keysRead", "bytesWritten", "bytesRead"] as const;
export type Rates = Readonly<Record<(typeof COUNTS)[number], number>>;

/** Makes all four, rounded to a tenth. */
export function ratesBy(rate: (name: keyof Rates) => number): Rates {
  return Object.fromEntries(COUNTS.map((name) => [name, Math.round(rate(name) * 10) / 10])) as Rates;
}

function ratesOf(counts: Partial<Rates> | null | undefined, intervalMs: number, ageMs: number): Rates {
  return ratesBy((name) => (intervalMs > 0 && ageMs <= FRESH_MS ? ((counts?.[name] ?? 0) * 1_000) / intervalMs : 0));
}

/** Zero for a disconnected store. */
export function storeRates({ stats, connected, lastHeartbeatMsAgo }: StoreInfo): Rates {
  return ratesOf(stats, stats === null || !connected ? 0 : stats.intervalEnd - stats.intervalStart, lastHeartbeatMsAgo);
}

/** What a region's followers and learners serve. */
export function followerRates(health: RegionHealth | undefined): Rates {
  const each = (health?.followerReads ?? []).map((reads) => ratesOf(reads, reads.intervalMs, 0));
  return ratesBy((name) => each.reduce((sum, rates) => sum + rates[name], 0));
}

/** A write counts once; reads count whichever replica served them. */
export function regionRates(health: RegionHealth | undefined): Rates {
  const leader = ratesOf(health?.traffic, health?.traffic?.intervalMs ?? 0, health?.reportedMsAgo ?? 0);
  const followers = followerRates(health);
  return ratesBy((name) => leader[name] + followers[name]);
}
