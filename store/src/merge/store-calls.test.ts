import assert from "node:assert/strict";
import type { Environment, RpcChannel } from "@rhea/common";
import { createRandom, createSimNet, EventQueue } from "@rhea/testkit";
import { StoreCalls } from "../base/store-calls.js";

describe("calls to other stores", () => {
  it("keep their channel after a failure, and replace it when the store has moved", async () => {
    const { net } = createSimNet(new EventQueue(), createRandom(1)).processNet("s1");
    let address = "s2:7410";
    const calls = new StoreCalls({ env: { net } as Environment, resolveStore: () => address });
    const channelInUse = () => calls.tryCall(2, async (channel: RpcChannel) => channel);
    const first = await channelInUse();
    assert.equal(await calls.tryCall<string>(2, () => Promise.reject(new Error("timeout"))), undefined);
    assert.equal(await channelInUse(), first);
    address = "s2:7420";
    assert.equal((await channelInUse())?.address, address);
  });
});
