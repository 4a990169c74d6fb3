import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { PassThrough } from "node:stream";
import { ConnectionLimit } from "./connection-limit.js";

/** Returns what accepts a connection from an address. With an owner, it carries a call. */
function portWith(most: number, maxUnauthenticated: number) {
  const [limit, server] = [new ConnectionLimit(most, maxUnauthenticated), createServer()];
  limit.watch(server);
  let remotePort = 0;
  return (remoteAddress: string, owner?: string): Socket => {
    const socket = Object.assign(new PassThrough(), { remoteAddress, remotePort: ++remotePort }) as unknown as Socket;
    server.emit("connection", socket);
    if (owner !== undefined) limit.markAuthenticated(socket, owner);
    return socket;
  };
}

const ended = (sockets: readonly Socket[]) => sockets.flatMap(({ destroyed }, i) => (destroyed ? [i] : []));

describe("ConnectionLimit", () => {
  it("takes from the user who has most, from whatever addresses they come", () => {
    const accept = portWith(6, 2);
    const others = [accept("a", "store"), accept("a", "bob")];
    const flood = ["b", "c", "d", "e"].map((address) => accept(address, "mallory"));
    assert.deepEqual([ended(others), ended(flood)], [[], [0, 1]]);
    assert.deepEqual(ended([...others, accept("e", "carol")]), []);
  });

  it("has capacity again when a connection has gone", async () => {
    const accept = portWith(4, 2);
    const [first, second] = [accept("a", "bob"), accept("a", "bob")];
    await once(second.destroy(), "close");
    assert.deepEqual(ended([first, accept("a", "bob")]), []);
  });

  it("lets a known host in while unauthenticated peers hold one idle connection each", () => {
    const accept = portWith(10, 3);
    const known = accept("known", "bob");
    assert.deepEqual(ended([...["a", "b", "c", "known"].map((address) => accept(address)), known]), [0]);
  });
});
