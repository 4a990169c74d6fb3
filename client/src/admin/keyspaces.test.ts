import assert from "node:assert/strict";
import { RheaError, sleep } from "@rhea/common";
import { KeyspaceState, StoreState } from "@rhea/proto";
import { VirtualTime, createRandom } from "@rhea/testkit";
import { keyspaceCalls } from "./keyspaces.js";
import type { PdClient } from "./pd-client.js";

describe("calls that manage keyspaces", () => {
  it("are not retried once the client is closed", async () => {
    const time = new VirtualTime();
    let attempts = 0;
    const pd = {
      header: { clusterId: 1 },
      isClosed: true,
      call: async () => ({ stores: [{ store: { address: "a" } }] }),
      callAt: () => Promise.reject(new RheaError("SHUTTING_DOWN", `attempt ${++attempts}`)),
    } as unknown as PdClient;
    const dependencies = { clock: time.clock, scheduler: time.scheduler, rng: createRandom(1) };
    const calls = keyspaceCalls(pd, () => ({ timeoutMs: 10_000 }), dependencies);
    await assert.rejects(time.finish(calls.describe("k")), { message: "attempt 1" });
  });

  it("get past two frozen stores in time, and stay with the one that answers", async () => {
    const [time, asked] = [new VirtualTime(), [] as string[]];
    const stores = ["a", "b", "c"].map((address, storeId) => ({
      store: { storeId, address, state: StoreState.STORE_UP },
    }));
    const pd = {
      header: { clusterId: 1 },
      call: async () => ({ stores }),
      async callAt(...[address, , , { timeoutMs }]: [string, unknown, unknown, { timeoutMs: number }]) {
        asked.push(address);
        if (address === "c") return {};
        await sleep(time.scheduler, timeoutMs);
        throw new RheaError("DEADLINE_EXCEEDED", "frozen");
      },
    } as unknown as PdClient;
    const dependencies = { clock: time.clock, scheduler: time.scheduler, rng: { ...createRandom(1), int: () => 0 } };
    const calls = keyspaceCalls(pd, () => ({ timeoutMs: 10_000 }), dependencies);
    for (let count = 0; count < 2; count++) await time.finish(calls.describe("k"));
    assert.deepEqual(asked, ["a", "b", "c", "c"]);
  });

  it("give a batch of rows more time on a slow link", async () => {
    const time = new VirtualTime();
    const uploadMs = 30_000;
    const pd = {
      header: { clusterId: 1 },
      call: async () => ({ stores: [{ store: { address: "a" } }] }),
      async callAt(...[, , , { timeoutMs }]: [string, unknown, unknown, { timeoutMs: number }]) {
        await sleep(time.scheduler, Math.min(uploadMs, timeoutMs));
        if (timeoutMs < uploadMs) throw new RheaError("DEADLINE_EXCEEDED", "still uploading");
        return {};
      },
    } as unknown as PdClient;
    const dependencies = { clock: time.clock, scheduler: time.scheduler, rng: createRandom(1) };
    const calls = keyspaceCalls(pd, () => ({ timeoutMs: 300_000 }), dependencies);
    await assert.doesNotReject(time.finish(calls.load({ name: "k", id: 1 }, {})));
  });

  for (const [what, unreachable, pauseMs, expected] of [
    ["go straight to the leader of a loading keyspace", "", 0, "pd a b b b"],
    ["keep away from a leader that only other stores reach", "b", 0, "pd a b pd c c c"],
    ["ask PD again after a pause", "", 5_000, "pd a pd b pd b pd b"],
  ] as const) {
    it(what, async () => {
      const [time, asked] = [new VirtualTime(), [] as string[]];
      const stores = ["a", "b", "c"].map((address, i) => ({ store: { storeId: i + 1, address } }));
      const header = { clusterId: 0 };
      const pd = {
        header,
        async call() {
          asked.push("pd");
          header.clusterId = 1;
          return { stores };
        },
        async callAt(address: string, _: unknown, { clusterId }: typeof header) {
          assert.equal(clusterId, 1);
          asked.push(address);
          if (address === unreachable) throw new RheaError("UNAVAILABLE", "no route");
          return { state: KeyspaceState.KEYSPACE_LOADING, leaderStoreId: 2 };
        },
      } as unknown as PdClient;
      const dependencies = { clock: time.clock, scheduler: time.scheduler, rng: { ...createRandom(1), int: () => 0 } };
      const calls = keyspaceCalls(pd, () => ({ timeoutMs: 10_000 }), dependencies);
      for (let count = 0; count < 4; count++) {
        await time.finish(calls.load({ name: "k", id: 1 }, {}));
        await time.advance(pauseMs);
      }
      assert.equal(asked.join(" "), expected);
    });
  }
});
