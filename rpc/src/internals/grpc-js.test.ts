import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { identity } from "../grpc/grpc-stream.js";
import { KeepaliveMonitor } from "../grpc/keepalive-monitor.js";
import { ChannelSecurity } from "./grpc-credentials.js";
import { listenersOf, streamOf } from "./grpc-js.js";
import { beforeDestroy } from "./node-streams.js";

describe("internals of a grpc-js call", () => {
  let server: grpc.Server;
  let port: number;
  let credentials: ChannelSecurity;
  let client: grpc.Client;
  let outgoing: grpc.ClientDuplexStream<Buffer, Buffer>;
  let incoming: grpc.ServerDuplexStream<Buffer, Buffer>;
  beforeEach(async () => {
    const calls = new EventEmitter();
    server = new grpc.Server();
    server.register("/test.T/A", (call: typeof incoming) => void calls.emit("call", call), identity, identity, "bidi");
    port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
    credentials = new ChannelSecurity(`127.0.0.1:${port}`, undefined, new KeepaliveMonitor());
    client = new grpc.Client(`127.0.0.1:${port}`, credentials, { "grpc.enable_http_proxy": 0 });
    outgoing = client.makeBidiStreamRequest("/test.T/A", identity, identity).on("error", () => undefined);
    [incoming] = (await once(calls, "call")) as [typeof incoming];
  });
  afterEach(() => {
    client.close();
    server.forceShutdown();
  });

  it("expose the listening server", () => {
    assert.deepEqual(
      [...listenersOf(server)].map((listener) => (listener.address() as AddressInfo).port),
      [port],
    );
  });

  it("pass the client's socket to its credentials", () => {
    assert.equal(credentials.socket?.remotePort, port);
  });

  it("expose the HTTP/2 stream, which grpc-js reads with one listener and Node fills through push", async () => {
    const stream = streamOf(incoming);
    assert.equal(stream.listenerCount("data"), 1);
    const pushed = new Promise((resolve) => {
      stream.push = (chunk) => {
        resolve(chunk);
        return true;
      };
    });
    incoming.resume();
    outgoing.write(Buffer.of(7));
    assert.deepEqual(await pushed, Buffer.of(0, 0, 0, 0, 1, 7));
  });

  it("call the stream's destroy method when the client cancels", async () => {
    const stream = streamOf(incoming);
    const wasDestroyed = new Promise((resolve) => beforeDestroy(stream, () => resolve(stream.destroyed)));
    incoming.resume();
    outgoing.cancel();
    assert.equal(await wasDestroyed, false);
  });
});
