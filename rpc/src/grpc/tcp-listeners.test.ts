import assert from "node:assert/strict";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { closersPerTest } from "@rhea/testkit";
import { TcpListeners } from "./tcp-listeners.js";

const hangUp = (socket: Socket) => void socket.end();

describe("TcpListeners", () => {
  const closers = closersPerTest();
  const listen = (address: string) => closers.keep(new TcpListeners()).listen(address, hangUp);

  it("listens on the addresses of a host name, and keeps the name", async () => {
    const [, port] = /^localhost:(\d+)$/.exec(await listen("localhost:0"))!;
    await once(connect(Number(port), (await lookup("localhost", 4)).address).resume(), "end");
  });

  it("says why it cannot listen", async () => {
    const taken = await listen("127.0.0.1:0");
    await assert.rejects(listen(taken), { code: "UNAVAILABLE", message: /^cannot listen on .*EADDRINUSE/ });
    for (const address of ["127.0.0.1", "127.0.0.1:http", "127.0.0.1:65536", ":1"])
      await assert.rejects(listen(address), { code: "UNAVAILABLE", message: /not host:port/ });
  });

  it("keeps no port if it is closed while it binds", async () => {
    const listeners = new TcpListeners();
    const listening = listeners.listen("127.0.0.1:0", hangUp);
    await listeners.close();
    await assert.rejects(listening, /the server is closed/);
  });
});
