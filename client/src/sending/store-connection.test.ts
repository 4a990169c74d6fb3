import assert from "node:assert/strict";
import type { Net } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { KnownCluster } from "../known-cluster.js";
import { StoreConnection, type ConnectionOptions } from "./store-connection.js";

describe("a store whose sign of life waits behind other bytes", () => {
  for (const [what, each, owedMs] of [
    ["a slow upload goes on", { received: 100, sent: 70_000 }, 0],
    ["only the network's pings pass", { received: 100, sent: 100 }, 10_000],
  ] as const) {
    it(`has owed it for ${owedMs} ms after ten seconds in which ${what}`, async () => {
      const time = new VirtualTime();
      let traffic = { received: 0, sent: 0 };
      const stream = { queuedBytes: 0, listen: () => undefined, send: () => true };
      const net = { connect: () => ({ stream: () => stream, traffic: () => traffic }) } as unknown as Net;
      const { clock, scheduler } = time;
      const options = { storeId: 1, address: "s:1", net, clock, scheduler, cluster: new KnownCluster(1) };
      const connection = new StoreConnection(options as ConnectionOptions);
      connection.silence(0); // opens a stream
      let owed = connection.ping();
      for (let second = 1; second <= 10; second++) {
        await time.advance(1_000);
        traffic = { received: second * each.received, sent: second * each.sent };
        owed = connection.ping();
      }
      assert.equal(owed, owedMs);
    });
  }
});
