import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { PassThrough } from "node:stream";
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

  it("lets a known host in while strangers hold one idle connection each", () => {
    const [limit, server] = [new ConnectionLimit(10, 3), createServer()];
    limit.watch(server);
    let remotePort = 0;
    const accept = (remoteAddress: string): Socket => {
      const socket = Object.assign(new PassThrough(), { remoteAddress, remotePort: ++remotePort }) as unknown as Socket;
      server.emit("connection", socket);
      return socket;
    };
    limit.prove(accept("known"));
    assert.deepEqual(
      ["a", "b", "c", "known"].map(accept).map(({ destroyed }) => destroyed),
      [true, false, false, false],
    );
  });
});
