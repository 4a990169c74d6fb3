import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { ConnectionLimit } from "./connection-limit.js";

describe("ConnectionLimit", () => {
  it("takes no connection more while it is full of those that carry calls, and one again when another has gone", async () => {
    const limit = new ConnectionLimit(3, 2);
    const server = createServer().listen(0, "127.0.0.1");
    limit.watch(server);
    await once(server, "listening");
    const accept = async () => {
      connect((server.address() as AddressInfo).port, "127.0.0.1").resume();
      const [socket] = (await once(server, "connection")) as [Socket];
      limit.prove(socket);
      return socket;
    };
    try {
      const first = await accept();
      const sockets = [first, await accept(), await accept(), await accept()];
      assert.deepEqual(
        sockets.map(({ destroyed }) => destroyed),
        [false, false, false, true],
      );
      await once(first.destroy(), "close");
      assert.equal((await accept()).destroyed, false);
    } finally {
      limit.close();
      server.close();
    }
  });
});
