import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Gauge, Registry } from "prom-client";
import { aggregateMetrics, parseMetrics } from "./store-metrics.js";

const scrape = (atMs: number, lines: string[]) => ({
  atMs,
  series: parseMetrics(lines.map((line) => `rhea_store_${line}\n`).join("")),
});

describe("store metrics", () => {
  it("are parsed from prom-client's output, whatever the users are called", async () => {
    await fc.assert(
      fc.property(fc.string(), fc.double({ min: 0, max: 1e30, noNaN: true }), async (user, value) => {
        const registry = new Registry();
        const gauge = new Gauge({
          name: "rhea_store_tenant_memory_bytes",
          help: "Memory",
          labelNames: ["kind", "tenant"],
          registers: [registry],
        });
        gauge.labels("user", user).set(1);
        gauge.labels("keyspace", "a").set(value);
        const { keyspaces } = aggregateMetrics([
          { before: undefined, after: { atMs: 0, series: parseMetrics(await registry.metrics()) } },
        ]);
        assert.deepEqual([keyspaces.size, keyspaces.get("a")?.memoryBytes], [1, value]);
      }),
    );
  });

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
    const at = (atMs: number, total: number) =>
      scrape(
        atMs,
        ["busy_seconds", "rejected"].map((name) => `tenant_${name}_total{kind="keyspace",tenant="a"} ${total}`),
      );
    const store = { before: at(0, 10), after: at(4_000, 11) };
    const usage = aggregateMetrics([store, store, { ...store, before: undefined }]).keyspaces.get("a");
    assert.deepEqual([usage?.cpuCores, usage?.rejectedPerSecond], [0.5, 0.5]);
  });
});
