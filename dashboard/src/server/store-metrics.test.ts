import assert from "node:assert/strict";
import { aggregateMetrics, parseMetrics } from "./store-metrics.js";

const scrape = (atMs: number, lines: string[]) => ({
  atMs,
  series: parseMetrics(lines.map((line) => `rhea_store_${line}\n`).join("")),
  keyspaces: new Map(),
});

describe("store metrics", () => {
  it("give the latency between two scrapes, without long polls", () => {
    const buckets = (operation: string, ...counts: number[]) =>
      ["0.01", "0.02", "+Inf"].map(
        (le, i) => `request_seconds_bucket{type="read",operation="${operation}",le="${le}"} ${counts[i]!}`,
      );
    const before = scrape(0, buckets("get", 0, 0, 50));
    const longPolls = ["changes", "watch_lock", "reserve"].flatMap((operation) => buckets(operation, 0, 0, 9));
    const after = scrape(1_000, [...buckets("get", 98, 100, 150), ...longPolls]);
    assert.deepEqual(aggregateMetrics([{ before, after }]).p99Ms, { reads: 15, writes: null });
  });

  it("sum a keyspace's rates over the stores that were scraped twice", () => {
    const load = { kind: "keyspace", name: "a", weight: 1, queueDelayMs: 0, memoryBytes: 0 };
    const at = (atMs: number, total: number) => ({
      ...scrape(atMs, []),
      keyspaces: new Map([["a", { ...load, busyMs: 1_000 * total, rejected: total }]]),
    });
    const store = { before: at(0, 10), after: at(4_000, 11) };
    const usage = aggregateMetrics([store, store, { ...store, before: undefined }]).keyspaces.get("a");
    assert.deepEqual([usage?.cpuCores, usage?.rejectedPerSecond], [0.5, 0.5]);
  });
});
