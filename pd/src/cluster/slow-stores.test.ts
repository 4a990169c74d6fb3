import assert from "node:assert/strict";
import { StoreStats, toBytes, type StoreLatency, type StoreStatsInit } from "@rhea/proto";
import { nextSlowStates, reportedSlowCause, type SlowState } from "./slow-stores.js";

/** `isUnprobed`: it has not reported its latency yet. */
type Report = Partial<StoreLatency> & { readonly stats?: StoreStatsInit; readonly isUnprobed?: true };

function store({ stats, isUnprobed, ...measured }: Report, storeId = 0) {
  const latency = { syncMs: 1, loopLagMs: 0, roundTripMs: 1, cpuPercent: 5, pauseMs: 0, ...measured };
  return {
    storeId,
    isConnected: true,
    slowCause: "",
    probes: isUnprobed ? undefined : { latency, atMs: 0 },
    stats: StoreStats.decode(toBytes(StoreStats, { intervalEnd: 1_000, ...stats })),
  };
}

/** Returns a function that lets the stores report for some seconds, and gives their marks, joined by commas. */
function detector(): (seconds: number, ...reports: Report[]) => string {
  let states = new Map<number, SlowState>();
  return (seconds, ...reports) => {
    const stores = reports.map(store);
    for (let i = 0; i < seconds; i++) states = nextSlowStates(stores, states, 0, 1_000);
    return [...states.values()].map(({ cause }) => cause).join();
  };
}

const SLOW = { syncMs: 200 };
const LAGGING = { loopLagMs: 50, syncMs: 150, roundTripMs: 200 };
const PAUSING = { pauseMs: 2_000, cpuPercent: 60 };

describe("the decision on slow stores", () => {
  const cases: [name: string, reports: Report[], marks: string][] = [
    ["marks a disk that takes 10 ms more", [{ syncMs: 11 }, {}, {}], "disk,,"],
    ["blames the CPU for the I/O that it delays", [LAGGING, {}, {}], "cpu,,"],
    ["marks two of five", [SLOW, { roundTripMs: 40 }, {}, {}, {}], "disk,network,,,"],
    ["marks no majority", [SLOW, SLOW, {}], ",,"],
    ["spares a store that is busy with a hot region", [{ ...LAGGING, cpuPercent: 100 }, {}, {}], ",,"],
    ["spares a hot store at its CPU limit", [{ ...LAGGING, cpuPercent: 20 }, {}, {}], ",,"],
    ["marks a hot store's slow disk", [{ ...SLOW, loopLagMs: 5, cpuPercent: 100 }, {}, {}], "disk,,"],
    ["spares a disk that writes far more", [{ ...SLOW, stats: { bytesWritten: 50 << 20 } }, {}, {}], ",,"],
    ["spares a store that loads snapshots", [{ ...SLOW, stats: { applyingSnapCount: 1 } }, {}, {}], ",,"],
    ["marks a disk that hangs in a snapshot", [{ syncMs: 9_000, stats: { applyingSnapCount: 1 } }, {}, {}], "disk,,"],
    ["does not take unprobed stores for fast ones", [SLOW, { isUnprobed: true }, { isUnprobed: true }], ",,"],
    ["does not take unanswered pings for fast ones", [60, 60, 0, 0, 0].map((roundTripMs) => ({ roundTripMs })), ",,,,"],
    ["marks recurring pauses, however busy the process is", [PAUSING, {}, {}], "cpu,,"],
    ["marks two pausing stores of three", [PAUSING, PAUSING, {}], "cpu,cpu,"],
    ["spares pausing stores if too few others could lead", [PAUSING, PAUSING, PAUSING, {}], ",,,"],
    ["compares the probed stores", [SLOW, {}, { isUnprobed: true }], "disk,,"],
  ];
  for (const [name, reports, marks] of cases) it(name, () => assert.equal(detector()(10, ...reports), marks));

  it("gives the other stores a second to report a pause that all of them had", () => {
    const run = detector();
    assert.equal(run(1, PAUSING, {}), ",");
    assert.equal(run(10, PAUSING, PAUSING), ",");
    assert.equal(run(2, PAUSING, {}), "cpu,");
  });

  it("ignores brief slowness, but not slowness with brief gaps", () => {
    const run = detector();
    assert.equal(run(5, SLOW, {}), ",");
    run(1, {}, {});
    assert.equal(run(2, SLOW, {}), "disk,");
  });

  it("keeps the mark of a store that hovers just below the threshold", () => {
    const run = detector();
    run(6, SLOW, {});
    assert.equal(run(200, { syncMs: 8 }, {}), "disk,");
  });

  it("doubles the wait after each relapse, and forgets them after ten minutes @slow", () => {
    const run = detector();
    const secondsToRecover = (): number => {
      run(6, SLOW, {});
      for (let seconds = 1; ; seconds++) if (run(1, {}, {}) === ",") return seconds;
    };
    assert.deepEqual(Array.from({ length: 7 }, secondsToRecover), [60, 120, 240, 480, 960, 1_920, 1_920]);
    run(600, {}, {});
    assert.equal(secondsToRecover(), 60);
  });

  it("releases recovered stores early when the last unmarked one turns slow", () => {
    const run = detector();
    run(10, SLOW, {}, {});
    assert.equal(run(10, {}, SLOW, {}), "disk,disk,");
    assert.equal(run(10, {}, {}, SLOW), ",,disk");
  });

  it("shows a stalled disk without a mark, also on an unprobed store", () => {
    assert.equal(reportedSlowCause(store({ syncMs: 4_000 }), 0), "disk_stalled");
    assert.equal(
      reportedSlowCause(store({ isUnprobed: true, stats: { busyReasons: ["disk_stalled"] } }), 0),
      "disk_stalled",
    );
  });
});
