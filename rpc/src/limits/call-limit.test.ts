import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type ServerHttp2Stream } from "node:http2";
import { listenOnLoopback } from "@rhea/testkit";
import { limitCalls } from "./call-limit.js";

describe("the call limit", () => {
  it("forwards no call that has ended already: answering it would end the process", async () => {
    const passed: unknown[] = [];
    const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
      passed.push(headers[":path"]);
      stream.close();
    });
    limitCalls(
      server,
      () => "mallory",
      () => undefined,
    );
    server.prependOnceListener("stream", (stream: ServerHttp2Stream) => stream.close());
    const session = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
    for (const path of ["/reset", "/fine"]) await once(session.request({ ":path": path }).resume(), "close");
    session.destroy();
    server.close();
    assert.deepEqual(passed, ["/fine"]);
  });

  for (const [what, batch, limit] of [
    ["new calls in one iteration", 600, 512],
    ["open calls", 128, 3_072],
  ] as const) {
    it(`ends the connection of an owner with over ${limit} ${what} @slow`, async () => {
      const ended: string[] = [];
      const server = createServer().on("stream", (stream: ServerHttp2Stream) => stream.respond());
      let calls = 0;
      limitCalls(
        server,
        () => (calls++, "alice"),
        (_, why) => ended.push(`call ${calls}: ${why}`),
      );
      const session = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
      await once(
        session.on("error", () => undefined),
        "remoteSettings",
      );
      const call = () =>
        new Promise((done) => session.request().on("response", done).on("error", done).on("close", done));
      for (let sent = 0; sent <= limit; sent += batch) await Promise.all(Array.from({ length: batch }, call));
      session.destroy();
      server.close();
      assert.deepEqual(ended, [`call ${limit + 1}: too many calls at once`]);
    });
  }

  it("forwards a crowd of calls in order, a few in an iteration, and another owner's call before most of them", async () => {
    const passed: string[] = [];
    const seen = { inTurn: 0, most: 0 };
    const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
      if (seen.inTurn++ === 0) setImmediate(() => (seen.inTurn = 0));
      seen.most = Math.max(seen.most, seen.inTurn);
      passed.push(headers[":path"] ?? "");
      stream.respond({}, { endStream: true });
    });
    let calls = 0;
    limitCalls(
      server,
      () => (++calls <= 200 ? "mallory" : "alice"),
      (_, why) => assert.fail(why),
    );
    const session = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
    await once(session, "remoteSettings");
    const crowd = Array.from({ length: 200 }, (_, i) => `/${i}`);
    await Promise.all([...crowd, "/alice"].map((path) => once(session.request({ ":path": path }).resume(), "close")));
    session.destroy();
    server.close();
    assert.ok(seen.most <= 33 && passed.indexOf("/alice") < 100, `${seen.most} in a turn: ${passed.join()}`);
    assert.deepEqual(passed.toSpliced(passed.indexOf("/alice"), 1), crowd);
  });

  for (const [what, method, why] of [
    ["a call makes gRPC throw", "POST", /^mallory: .*unheard of$/],
    ["it is a HEAD, which Node would reset in the middle of a read", "HEAD", /^mallory: a HEAD request/],
  ] as const) {
    it(`ends the connection, not the process, when ${what}`, async () => {
      const ended: string[] = [];
      const server = createServer().on("stream", () => assert.fail("unheard of"));
      limitCalls(
        server,
        () => "mallory",
        (owner, fault) => ended.push(`${owner}: ${fault}`),
      );
      const session = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`).on("error", () => undefined);
      session
        .request({ ":method": method })
        .on("error", () => undefined)
        .resume();
      await new Promise((resolve) => session.on("close", resolve));
      server.close();
      assert.match(ended.join(), why);
    });
  }
});
