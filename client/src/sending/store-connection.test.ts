import assert from "node:assert/strict";
import type { Net } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { KnownCluster } from "../known-cluster.js";
import { StoreConnection, type ConnectionOptions } from "./store-connection.js";

describe("a store whose ping waits behind other bytes", () => {
  for (const [what, sentPerLook, queuedBytes, isUnresponsive] of [
    ["a backlog leaves at 140 KB/s", 70_000, 600_000, false],
    ["a backlog stands still", 100, 600_000, true],
  ] as const) {
    it(`is ${isUnresponsive ? "" : "not "}silent while ${what}`, async () => {
      const time = new VirtualTime();
      let traffic = { received: 0, sent: 0 };
      const stream = { queuedBytes, listen: () => undefined, send: () => true };
      const net = { connect: () => ({ stream: () => stream, traffic: () => traffic }) } as unknown as Net;
      const { clock } = time;
      const options = { storeId: 1, address: "s:1", net, clock, cluster: new KnownCluster(1) };
      const connection = new StoreConnection(options as ConnectionOptions);
      connection.markUnresponsive(0); // opens a stream
      let mostOwedMs = connection.ping();
      for (let check = 1; check <= 10; check++) {
        await time.advance(500);
        traffic = { received: check * 100, sent: check * sentPerLook };
        mostOwedMs = Math.max(mostOwedMs, connection.ping());
      }
      assert.equal(mostOwedMs > 0, isUnresponsive);
    });
  }
});
