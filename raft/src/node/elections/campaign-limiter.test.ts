import { deepEqual } from "node:assert/strict";
import { TestCluster, voter } from "../testing/test-store.js";

const HOPELESS = 1_000;
const WINNABLE = 20;

describe("groups that can elect a leader", () => {
  it("do so although far more cannot @slow", async () => {
    const cluster = new TestCluster();
    await cluster.start(4, []);
    /** Adds groups with a voter on each of these stores. */
    const add = (first: number, count: number, ...on: readonly number[]): number[] => {
      const peers = on.map((storeId) => voter(storeId));
      const ids = Array.from({ length: count }, (_, i) => first + i);
      for (const id of ids) cluster.addGroup(id, peers);
      return ids;
    };
    for (const lost of [3, 4]) cluster.net.isolate(`store-${lost}`, cluster.names);
    add(10_000, HOPELESS, 1, 3, 4);
    add(20_000, HOPELESS, 2, 3, 4);
    const winnable = add(30_000, WINNABLE, 1, 2, 3);
    const leaderless = () => winnable.filter((id) => cluster.leader(id) === undefined);
    for (let seconds = 0; seconds < 20 && leaderless().length > 0; seconds++) await cluster.time.advance(1_000);
    deepEqual(leaderless(), []);
    for (const { host, fatal } of cluster.stores) {
      deepEqual(fatal, []);
      await host.close();
    }
  }).timeout(120_000);
});
