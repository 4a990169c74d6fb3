import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { folderPerTest, textMethod, listenOnLoopback } from "@rhea/testkit";
import { grpcNet } from "./grpc-net.js";
import { KeepaliveMonitor } from "./keepalive-monitor.js";

const Ask = textMethod("Ask", "unary");

/** How the other side ended it. */
const endOf = (socket: Socket): Promise<string | undefined> =>
  once(socket.resume(), "end").then(
    () => "closed",
    (error: unknown) => (error as NodeJS.ErrnoException).code,
  );

describe("a watched Unix socket", () => {
  const inFolder = folderPerTest();

  it("is closed when it stays silent", async () => {
    const server = createServer();
    await once(server.listen(inFolder("s")), "listening");
    const socket = connect(inFolder("s"));
    const [[peer]] = (await Promise.all([once(server, "connection"), once(socket, "connect")])) as [[Socket], unknown];
    server.close();
    const watch = new KeepaliveMonitor();
    watch.add({ socket });
    for (let i = 0; i < 20; i++) watch.tick();
    assert.equal(await endOf(peer), "closed");
  });
});

describe("a watched connection", () => {
  const watch = new KeepaliveMonitor();
  const tick = (times: number): void => {
    for (let i = 0; i < times; i++) watch.tick();
  };
  let socket: Socket;
  let peer: Socket;
  let asked = 0;
  const hear = async (): Promise<void> => {
    peer.write("x");
    await once(socket, "data");
  };

  beforeEach(async () => {
    const server = createServer({ allowHalfOpen: true });
    socket = connect(await listenOnLoopback(server), "127.0.0.1");
    [[peer]] = (await Promise.all([once(server, "connection"), once(socket, "connect")])) as [[Socket], unknown];
    server.close();
    asked = 0;
    watch.add({ socket, ping: () => asked++ });
  });
  afterEach(() => {
    socket.destroy();
    peer.destroy();
  });

  it("is asked when it falls silent, and reset after seven silent ticks", async () => {
    await hear();
    tick(1 + 6);
    assert.deepEqual([asked > 0, socket.destroyed], [true, false]);
    tick(1);
    assert.equal(await endOf(peer), "ECONNRESET");
  });

  it("stays while any byte comes, or waits here to be read", async () => {
    for (let i = 0; i < 3; i++) {
      await hear();
      tick(5);
    }
    peer.write("unread");
    await once(socket, "readable");
    tick(30);
    assert.equal(socket.destroyed, false);
  });

  it("is given a word when this side has only listened for a while", async () => {
    for (let i = 0; i < 3; i++) {
      await hear();
      tick(1);
    }
    assert.equal(asked, 1);
  });

  it("stays while the peer takes a long write bit by bit, and goes when that ends @slow", async () => {
    await hear();
    socket.write(Buffer.alloc(64 << 20));
    for (let i = 0; i < 3; i++) {
      tick(5);
      const untilBytes = peer.bytesRead + (16 << 20);
      for (peer.resume(); peer.bytesRead < untilBytes;) await once(peer, "data");
      peer.pause();
    }
    assert.equal(socket.destroyed, false);
    tick(8);
    assert.equal(socket.destroyed, true);
  });

  it("goes when its write is stuck, though bytes wait here behind that", async () => {
    socket.write(Buffer.alloc(64 << 20));
    peer.write("unread");
    await once(socket, "readable");
    tick(9);
    assert.equal(socket.destroyed, true);
  });

  it("has longer for its first byte", () => {
    tick(19);
    assert.equal(socket.destroyed, false);
    tick(1);
    assert.equal(socket.destroyed, true);
  });

  it("is closed in the middle of its shutdown too", async () => {
    socket.end();
    tick(20);
    await once(socket, "close");
  });
});

describe("a gRPC connection", () => {
  it("is reset by both ends when the network drops its packets, while an idle one beside it stays @slow", async () => {
    const server = grpcNet().createServer();
    server.unary(Ask, (_, { remote }) => Promise.resolve(remote));
    const address = await server.listen("127.0.0.1:0");
    const ends: Socket[] = [];
    const network = createServer((near) => {
      const far = connect(Number(address.split(":")[1]), "127.0.0.1");
      ends.push(near, far);
      near.pipe(far).pipe(near);
    });
    const port = await listenOnLoopback(network);
    const [idle, cut] = [grpcNet().connect(address), grpcNet().connect(`127.0.0.1:${port}`)];
    const options = { timeoutMs: 60_000 };
    try {
      const remote = await idle.unary(Ask, "", options);
      await cut.unary(Ask, "", options);
      const lost = ends.map((end) => endOf(end.unpipe()));
      await assert.rejects(cut.unary(Ask, "", options), { code: "UNAVAILABLE" });
      assert.deepEqual(await Promise.all(lost), ["ECONNRESET", "ECONNRESET"]);
      await cut.unary(Ask, "", options);
      assert.equal(await idle.unary(Ask, "", options), remote);
    } finally {
      for (const end of ends) end.destroy();
      for (const one of [idle, cut, network]) one.close();
      await server.close(0);
    }
  });
});
