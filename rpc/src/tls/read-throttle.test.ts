import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { PassThrough } from "node:stream";
import { mock } from "node:test";
import { listenOnLoopback } from "@rhea/testkit";
import { throttleTlsReads } from "./read-throttle.js";

/** Returns a function that spends time on the event loop. No other time passes. */
function useFakeClock(): (ms: number) => void {
  let nowMs = 0;
  mock.method(performance, "now", () => nowMs);
  mock.method(performance, "eventLoopUtilization", () => ({ active: nowMs, idle: 0, utilization: 1 }));
  return (ms) => void (nowMs += ms);
}

describe("the TLS read throttle", () => {
  let server: Server;
  /** Sends each of `sent` on a connection of its own, and resolves when they are closed. */
  async function serve(sent: readonly Buffer[], onConnection: (socket: Socket) => void): Promise<void> {
    server = createServer({ allowHalfOpen: true }, onConnection);
    throttleTlsReads(server, { trusted: () => [], ownerOf: () => "", onRefused: (_, why) => assert.fail(why) });
    const port = await listenOnLoopback(server);
    const sockets = sent.map((bytes) => connect(port, "127.0.0.1").end(bytes));
    await Promise.all(
      sockets.map((socket) => new Promise((resolve) => socket.on("error", resolve).on("close", resolve).resume())),
    );
  }
  afterEach(() => {
    mock.reset();
    server.close();
  });

  it("forwards costly bytes of many connections a slice or two in an iteration, and all of them in order", async () => {
    const sent = Array.from({ length: 8 }, (_, i) => Buffer.alloc(60_000, `connection ${i}.`));
    const work = useFakeClock();
    const received: Buffer[] = [];
    let [inThisIteration, most] = [0, 0];
    await serve(sent, (socket) => {
      const slices: Buffer[] = [];
      socket.on("data", (slice: Buffer) => {
        if (slices.push(slice) === 2) setImmediate((paused) => paused.resume(), socket.pause());
        if (inThisIteration++ === 0) setImmediate(() => (inThisIteration = 0));
        most = Math.max(most, inThisIteration);
        work(5);
      });
      socket.on("end", () => {
        received.push(Buffer.concat(slices));
        socket.end();
      });
    });
    assert.ok(most <= 2, `${most} slices in a turn`);
    assert.deepEqual(received.map(String).sort(), sent.map(String));
  });

  const onLinux = process.platform === "linux" ? it : it.skip;
  onLinux("reads a newcomer before most connections of an address that floods the port (needs 127.0.0.2)", async () => {
    const work = useFakeClock();
    const order: string[] = [];
    const sockets: Socket[] = [];
    const accepted = new EventEmitter();
    server = createServer((socket) => {
      accepted.emit("one");
      socket.on("data", (from: Buffer) => {
        order.push(String(from));
        work(5);
        socket.destroy();
      });
    });
    throttleTlsReads(server, { trusted: () => [], ownerOf: () => "", onRefused: (_, why) => assert.fail(why) });
    const port = await listenOnLoopback(server);
    for (const localAddress of [...new Array<string>(30).fill("127.0.0.2"), "127.0.0.1"]) {
      const socket = connect({ port, host: "127.0.0.1", localAddress });
      await Promise.all([once(socket, "connect"), once(accepted, "one")]);
      sockets.push(socket.resume());
    }
    for (const socket of sockets) socket.write(socket.localAddress ?? "");
    await Promise.all(
      sockets.map((socket) => new Promise((resolve) => socket.on("error", resolve).on("close", resolve))),
    );
    assert.ok(order.indexOf("127.0.0.1") < 10 && order.length === 31, order.join());
  });

  for (const [otherWorkMs, slices] of [
    [0, 2],
    [12, 6],
    [500, 8],
  ] as const)
    it(`reads ${slices} handshake messages of 2 ms in an iteration with ${otherWorkMs} ms of other work`, async () => {
      const work = useFakeClock();
      let read = 0;
      server = createServer((socket) =>
        socket.on("data", () => {
          read++;
          work(2);
        }),
      );
      throttleTlsReads(server, { trusted: () => [], ownerOf: () => "", onRefused: (_, why) => assert.fail(why) });
      const sockets = Array.from({ length: 60 }, () => new PassThrough());
      for (const tcp of sockets) server.emit("connection", Object.assign(tcp, { setNoDelay: () => tcp }));
      await new Promise((resolve) => setImmediate(resolve));
      for (const tcp of sockets) tcp.write("x");
      for (let iteration = 0; iteration < 5; iteration++) {
        read = 0;
        work(otherWorkMs);
        await new Promise((resolve) => setImmediate(resolve));
      }
      assert.equal(read, slices);
    });

  it("ends a connection whose handshake is over 64 KiB", async () => {
    let bytes = 0;
    await serve([Buffer.alloc(100_000, "x")], (socket) => socket.on("data", ({ length }: Buffer) => (bytes += length)));
    assert.ok(bytes > 0 && bytes <= 64 << 10);
  });
});
