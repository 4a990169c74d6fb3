import assert from "node:assert/strict";
import type { RegionHealth, RegionRoute, StoreInfo } from "@rhea/client";
import { REGION_STATS_HEADERS, STORE_STATS_HEADERS, regionStatsRow, storeStatsRow } from "./stats.js";

const line = (headers: readonly string[], row: readonly (string | number)[]): string =>
  row.map((cell, at) => `${headers[at] ?? "?"}=${cell}`).join(", ");
const COUNTS = { keysWritten: 20, bytesWritten: 4_096, keysRead: 100, bytesRead: 1_000 };

describe("--stats", () => {
  const stats = {
    ...COUNTS,
    startTime: 0,
    intervalStart: 58_000,
    intervalEnd: 60_000,
    regionCount: 3,
    leaderRegionCount: 1,
    capacity: 2 ** 30,
    usedSize: 2 ** 20,
    available: 2 ** 29,
    isBusy: true,
    busyReasons: ["disk_space"],
    snapshotsSent: 4,
    sendingSnapCount: 1,
    snapshotsReceived: 3,
    receivingSnapCount: 0,
    snapshotsApplied: 2,
    applyingSnapCount: 1,
  };
  const storeLine = (more: object) => {
    const info = { store: { storeId: 1, name: "one" }, stats, connected: true, lastHeartbeatMsAgo: 300, ...more };
    return line(STORE_STATS_HEADERS, storeStatsRow(info as unknown as StoreInfo));
  };

  it("shows a store's heartbeat, with its counts as rates", () => {
    assert.equal(
      storeLine({}),
      "ID=1, NAME=one, UP=60 s, CAPACITY=1.0 GiB, USED=1.0 MiB, FREE=512.0 MiB, REGIONS=3, LEADERS=1, WRITES/S=10, WRITTEN/S=2.0 KiB, " +
        "READS/S=50, READ/S=500 B, SNAPS OUT=4+1, IN=3, APPLIED=2+1, HEARD=300 ms, BUSY=disk space",
    );
  });

  it("shows no traffic of a store that is away, and nothing of one that has not reported", () => {
    assert.match(storeLine({ connected: false }), /WRITES\/S=0, .*READS\/S=0,/);
    assert.match(storeLine({ stats: null }), /^ID=1, NAME=one, UP=-, .*BUSY=-$/);
  });

  it("adds the reads of a region's followers to its leader's, and names replicas by their stores", () => {
    const peers = [1, 2, 3].map((storeId) => ({ storeId, peerId: 10 + storeId }));
    const route = { region: { regionId: 7, peers }, leader: peers[0] } as unknown as RegionRoute;
    const health = {
      approximateSize: 2_048,
      approximateKeys: 9,
      downPeerIds: [13],
      pendingPeerIds: [12, 13],
      reportedMsAgo: 2_000,
      traffic: { ...COUNTS, intervalMs: 5_000 },
      followerReads: [{ keysRead: 30, bytesRead: 300, intervalMs: 1_000 }],
    } as unknown as RegionHealth;
    assert.equal(
      line(REGION_STATS_HEADERS, regionStatsRow(route, health)),
      "ID=7, LEADER=1, SIZE=2.0 KiB, KEYS=9, WRITES/S=4, WRITTEN/S=819 B, READS/S=50, READ/S=500 B, ON FOLLOWERS=30, DOWN=3, PENDING=2,3, HEARD=2 s",
    );
  });
});
