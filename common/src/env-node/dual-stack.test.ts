import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { withDualStack } from "./dual-stack.js";
import { listenOn } from "./listen.js";

describe("dualStack", () => {
  const config = { dualStack: true, address: "0.0.0.0:0", statusAddress: "10.0.0.0:1", "etcd.address": "0.0.0.0:2" };

  it("accepts connections on the loopback address of every family", async () => {
    const server = createServer((socket) => socket.end());
    const bound = await listenOn(server, (await withDualStack(config)).address, "the test");
    try {
      const loopbacks = Object.values(networkInterfaces()).flatMap((all = []) =>
        all.filter(({ address }) => ["127.0.0.1", "::1"].includes(address)),
      );
      assert.notEqual(loopbacks.length, 0);
      for (const { address } of loopbacks)
        await once(connect(Number(bound.split(":").at(-1)), address).resume(), "end");
    } finally {
      server.close();
    }
  });

  it("changes only wildcard addresses", async () => {
    const changed = await withDualStack(config, () => Promise.resolve(true));
    assert.deepEqual(changed, { ...config, address: "[::]:0", "etcd.address": "[::]:2" });
  });

  it("changes nothing when it is off, or on a kernel without IPv6", async () => {
    assert.equal((await withDualStack({ ...config, dualStack: false })).address, config.address);
    assert.deepEqual(await withDualStack(config, () => Promise.resolve(false)), config);
  });
});
