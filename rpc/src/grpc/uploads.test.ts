import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import {
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
  type ClientHttp2Session,
} from "node:http2";
import { connect, createServer, type Socket } from "node:net";
import { mock } from "node:test";
import type { RpcChannel, RpcServer } from "@rhea/common";
import { listenOnLoopback, textMethod } from "@rhea/testkit";
import { grpcNet } from "./grpc-net.js";

const MIB = 1 << 20;
const Put = textMethod("Put", "unary");

const put = (channel: RpcChannel, bytes: number) => channel.unary(Put, "x".repeat(bytes), { timeoutMs: 600_000 });

describe("uploads to a gRPC server", () => {
  const events = new EventEmitter();
  const cleanups: (() => unknown)[] = [];
  let server: RpcServer;
  let port: number;

  beforeEach(async () => {
    // Time stands still, so no window shrinks and no call times out on a busy machine.
    mock.method(performance, "now", () => 0);
    mock.method(globalThis, "setInterval", () => setTimeout(() => undefined));
    server = grpcNet().createServer();
    server.unary(Put, async ({ length }) => {
      events.emit("put", length);
      return String(length);
    });
    port = Number((await server.listen("127.0.0.1:0")).split(":")[1]);
  });
  afterEach(async () => {
    mock.reset();
    for (const cleanup of cleanups.splice(0)) cleanup();
    await server.close(0);
  });

  function channelTo(to: number): RpcChannel {
    const channel = grpcNet().connect(`127.0.0.1:${to}`);
    cleanups.push(() => channel.close());
    return channel;
  }

  it("can be retried if their stream is reset", async () => {
    const resetting = createHttp2Server().on("stream", (stream) => stream.close(constants.NGHTTP2_CANCEL));
    cleanups.push(() => resetting.close());
    const channel = channelTo(await listenOnLoopback(resetting));
    await assert.rejects(put(channel, MIB), { code: "UNAVAILABLE", retryable: true, message: /stream was reset/ });
  });

  it("have 2 MB in flight, with nothing from the server in between @slow", async () => {
    const upstream = connect(port, "127.0.0.1").on("error", () => undefined);
    const proxy = createServer((socket) =>
      socket
        .on("error", () => undefined)
        .pipe(upstream)
        .pipe(socket),
    );
    cleanups.push(() => proxy.close());
    const channel = channelTo(await listenOnLoopback(proxy));
    await put(channel, 6 * MIB);
    await put(channel, 1);
    upstream.pause();
    // The server replenishes a window when half is used, so only the other half is certain to be free.
    const response = put(channel, 2e6);
    assert.deepEqual(await once(events, "put"), [2e6]);
    upstream.resume();
    await response;
  });

  for (const connections of [1_000, 4]) {
    const title = `take bounded memory and stall nobody while 1,000 never finish, on ${connections} connections @slow`;
    it(title, async () => {
      const messageOf = (bytes: number) => Buffer.concat([Buffer.of(0, 0, bytes >> 16, 0, 0), Buffer.alloc(bytes)]);
      const request = (session: ClientHttp2Session) =>
        session
          .request({ ":method": "POST", ":path": Put.path, "content-type": "application/grpc" })
          .on("error", () => undefined);
      const sockets: Socket[] = [];
      /** Without authentication, each address is one owner. The call opens the window, if it is large. */
      const open = async (localAddress: string, bytes: number) => {
        const socket = connect({ port, host: "127.0.0.1", localAddress });
        const session = connectHttp2("http://127.0.0.1", { createConnection: () => socket, maxSessionMemory: 1e4 });
        sockets.push(socket);
        cleanups.push(() => session.destroy());
        const [response] = (await once(
          request(session.on("error", () => undefined)).end(messageOf(bytes)),
          "data",
        )) as [Buffer];
        assert.equal(response.subarray(5).toString(), String(bytes));
        return session;
      };
      const sessions: ClientHttp2Session[] = [];
      for (let i = 0; i < connections; i++) sessions.push(await open("127.0.0.1", i < 8 ? 4 * MIB : 0));
      const sentBytes = () => sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0);
      const beforeBytes = sentBytes();
      const unfinished = messageOf(4 * MIB).subarray(0, -1);
      for (const session of sessions) {
        for (let i = 0; i < 1_000 / connections; i++) request(session).write(unfinished);
        await new Promise((resolve) => session.ping(resolve));
      }
      const ordinary = channelTo(port);
      for (let lastBytes = 0; lastBytes < sentBytes();) {
        lastBytes = sentBytes();
        for (let i = 0; i < 20; i++) assert.equal(await put(ordinary, 10_000), "10000");
        // The server holds at most what was sent: 256 KiB a call, 16 MiB of messages, and twice 16 MiB of windows.
        const heldMiB = (sentBytes() - beforeBytes) / MIB;
        assert.ok(heldMiB < 250 + 16 + 32, `${heldMiB} MiB of 4,000 were taken`);
      }
      assert.ok(sentBytes() - beforeBytes > 1_000 * 65_535);
      assert.ok(sessions.every(({ destroyed }) => !destroyed));
      // Only Linux has a second loopback address by default.
      if (process.platform !== "linux") return;
      const other = await open("127.0.0.2", 8 * MIB);
      assert.ok((other.remoteSettings.initialWindowSize ?? 0) >= MIB);
    }).timeout(120_000);
  }
});
