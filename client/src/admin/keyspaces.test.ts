import assert from "node:assert/strict";
import { RheaError, sleep } from "@rhea/common";
import { StoreState } from "@rhea/proto";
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
    const stores = ["a", "b", "c"].map((address) => ({ store: { address, state: StoreState.STORE_UP } }));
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
});
