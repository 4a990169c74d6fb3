import assert from "node:assert/strict";
import { isNearer, sharedLabels, type Distance } from "./nearest.js";
import { RoundTrip } from "./round-trip.js";

describe("the nearest replica", () => {
  it("shares labels only up to the first that differs", () => {
    const location = Object.entries({ zone: "a", rack: "1", host: "n" });
    const stores = [
      { zone: "a", rack: "1", host: "n" },
      { zone: "a", host: "n" },
      { zone: "a", rack: "2", host: "n" },
      { zone: "b", rack: "1", host: "n" },
      undefined,
    ];
    assert.deepEqual(
      stores.map((labels) => sharedLabels(location, labels)),
      [3, 2, 1, 0, 0],
    );
  });

  it("is found by labels, then by round trip, with a small lead for the leader", () => {
    const nearestFirst: Distance[] = [
      { shared: 1, roundTripMs: Infinity, isLeader: false },
      { shared: 0, roundTripMs: 2, isLeader: false },
      { shared: 0, roundTripMs: 5.5, isLeader: true },
      { shared: 0, roundTripMs: 5, isLeader: false },
      { shared: 0, roundTripMs: Infinity, isLeader: true },
      { shared: 0, roundTripMs: Infinity, isLeader: false },
    ];
    for (const [i, one] of nearestFirst.entries())
      for (const [j, other] of nearestFirst.entries()) if (i !== j) assert.equal(isNearer(one, other), i < j);
  });

  it("is not measured by the making of its connection or by one pause, but by two hellos without a response", () => {
    const trip = new RoundTrip();
    const measure = (atMs: number, tookMs?: number): number => {
      assert.ok(trip.begin(atMs));
      if (tookMs !== undefined) trip.end(atMs + tookMs);
      return trip.ms;
    };
    assert.deepEqual([measure(0, 80), measure(80, 3)], [80, 3]);
    assert.equal(trip.begin(1_000), false);
    assert.deepEqual([measure(3_000, 200), measure(6_000, 4)], [3, 4]);
    assert.deepEqual([measure(9_000), measure(12_000), measure(15_000)], [4, 4, Infinity]);
  });
});
