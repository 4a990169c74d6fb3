import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { gateCalls } from "./call-gate.js";

describe("the gate before gRPC", () => {
  it("hands on no call that has ended already: answering it would end the process", async () => {
    const passed: unknown[] = [];
    const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
      passed.push(headers[":path"]);
      stream.close();
    });
    gateCalls(
      server,
      () => "mallory",
      () => undefined,
    );
    server.prependOnceListener("stream", (stream: ServerHttp2Stream) => stream.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    for (const path of ["/reset", "/fine"]) await once(session.request({ ":path": path }).resume(), "close");
    session.destroy();
    server.close();
    assert.deepEqual(passed, ["/fine"]);
  });

  it("ends the connection, not the process, when a call makes gRPC throw", async () => {
    const ended: string[] = [];
    const server = createServer().on("stream", () => assert.fail("unheard of"));
    gateCalls(
      server,
      () => "mallory",
      (owner, why) => ended.push(`${owner}: ${why}`),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`).on("error", () => undefined);
    session
      .request()
      .on("error", () => undefined)
      .resume();
    await new Promise((resolve) => session.on("close", resolve));
    server.close();
    assert.match(ended.join(), /^mallory: .*unheard of$/);
  });
});
