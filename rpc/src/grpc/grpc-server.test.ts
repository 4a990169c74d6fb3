import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { connect as connectHttp2, type IncomingHttpHeaders } from "node:http2";
import { connect, type Socket } from "node:net";
import { RheaError, type RpcChannel, type RpcServer } from "@rhea/common";
import { textMethod } from "@rhea/testkit";
import { grpcNet } from "./grpc-net.js";

const Ask = textMethod("Ask", "unary");
const Talk = textMethod("Talk", "stream");
const Routes: typeof Ask = { ...textMethod("Routes", "unary"), callers: ["client"] };
const Pour = textMethod("Pour", "stream");
/** Longer than a test may take. */
const FOR_EVER_MS = 600_000;

describe("a gRPC server", () => {
  const sockets: Socket[] = [];
  let server: RpcServer;
  let channel: RpcChannel;
  let address: string;
  let answer: (remote: string) => Promise<string>;
  const ask = () =>
    channel.unary(Ask, "", { timeoutMs: FOR_EVER_MS }).catch((error: unknown) => RheaError.from(error).code);

  beforeEach(async () => {
    server = grpcNet().createServer();
    server.unary(Ask, (_, { remote }) => answer(remote));
    server.unary(Routes, (_, { remote }) => answer(remote));
    server.stream(Talk, () => undefined);
    server.stream(Pour, (stream) => void stream.send("x".repeat(1 << 20)));
    for (const role of ["store", "client"] as const)
      server.stream({ ...Pour, path: `/test/${role}`, callers: [role] }, (stream) => void stream.send("hello"));
    address = await server.listen("127.0.0.1:0");
    channel = grpcNet().connect(address);
  });
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    channel.close();
    await server.close(0);
  });

  for (const [what, outcome] of [
    ["an answer", "done"],
    ["a long answer", "x".repeat(1 << 20)],
    ["a refusal", new RheaError("NOT_LEADER", "ask another")],
  ] as const) {
    it(`delivers ${what} that is given while it closes, and waits for no stream`, async () => {
      channel.stream(Talk).listen({ onMessage: () => undefined, onClose: () => undefined });
      let closed: Promise<void> | undefined;
      answer = () => {
        closed = server.close(FOR_EVER_MS);
        return outcome instanceof RheaError ? Promise.reject(outcome) : Promise.resolve(outcome);
      };
      const got = await ask();
      assert.ok(got === (outcome instanceof RheaError ? outcome.code : outcome), got.slice(0, 40));
      await closed;
    });
  }

  it("ends the connection of a call that ends with much of its answer unsent", async () => {
    const session = connectHttp2(`http://${address}`).on("error", () => undefined);
    const headers = { ":method": "POST", ":path": Pour.path, "content-type": "application/grpc" };
    const call = session.request(headers).on("error", () => undefined);
    await once(call, "readable");
    call.destroy(new Error("not wanted"));
    await new Promise((resolve) => session.once("close", resolve));
  });

  it("keeps 8 MiB of answers for a caller who takes none, refuses its further calls, and serves it again later", async () => {
    answer = () => Promise.resolve("x".repeat(1 << 20));
    const session = connectHttp2(`http://${address}`, { settings: { initialWindowSize: 0 } }).on(
      "error",
      () => undefined,
    );
    const calls = Array.from({ length: 50 }, () =>
      session
        .request({ ":method": "POST", ":path": Ask.path, "content-type": "application/grpc" })
        .on("error", () => undefined)
        .end(Buffer.alloc(5)),
    );
    const headers = (await Promise.all(calls.map((call) => once(call, "response")))) as [IncomingHttpHeaders][];
    assert.equal(headers.filter(([first]) => first["grpc-status"] === undefined).length, 8);
    assert.equal(await ask(), "SERVER_BUSY");
    session.destroy();
    while ((await ask()) === "SERVER_BUSY");
  });

  it("never refuses a call that may have changed something because other answers came first @slow", async () => {
    const count = 20;
    const handled = new EventEmitter().setMaxListeners(count);
    answer = async () => {
      const all = once(handled, "all");
      if (handled.listenerCount("all") === count) handled.emit("all");
      await all;
      return "x".repeat(1 << 20);
    };
    const answers = await Promise.all(Array.from({ length: count }, ask));
    assert.deepEqual(new Set(answers.map(({ length }) => length)), new Set([1 << 20]));
  });

  it("spreads a burst of a client's calls over many iterations, and answers all @slow", async () => {
    const seen = { inThisIteration: 0, most: 0 };
    answer = () => {
      seen.most = Math.max(seen.most, ++seen.inThisIteration);
      setImmediate(() => (seen.inThisIteration = 0));
      return Promise.resolve("routes");
    };
    const calls = Array.from({ length: 200 }, () => channel.unary(Routes, "", { timeoutMs: FOR_EVER_MS }));
    assert.deepEqual(new Set(await Promise.all(calls)), new Set(["routes"]));
    // The next call may begin just before the count is set back.
    assert.ok(seen.most <= 2, `${seen.most} calls were worked on in one turn`);
  });

  it("lets a store send 8 MiB in one round trip, and a new client 64 KiB", async () => {
    for (const [role, bytes] of [
      ["store", 8 << 20],
      ["client", 65_535],
    ] as const) {
      const session = connectHttp2(`http://${address}`).on("error", () => undefined);
      const call = session.request({ ":method": "POST", ":path": `/test/${role}`, "content-type": "application/grpc" });
      await once(call, "data");
      assert.deepEqual([session.remoteSettings.initialWindowSize, session.state.remoteWindowSize], [bytes, bytes]);
      session.destroy();
    }
  });

  it("keeps 384 connections without a call, ends the oldest beyond them, and none that has carried a call @slow", async () => {
    answer = (remote) => Promise.resolve(remote);
    const remote = await ask();
    const events = new EventEmitter();
    const ended: number[] = [];
    for (let i = 0; i < 384 + 2; i++) {
      const socket = connect(Number(address.split(":")[1]), "127.0.0.1");
      sockets.push(socket.on("close", () => events.emit("ended", ended.push(i))));
      await once(socket, "data");
    }
    while (ended.length < 2) await once(events, "ended");
    assert.equal(await ask(), remote);
    assert.deepEqual(ended, [0, 1]);
  }).timeout(9_000); // before their silence would end them
});
