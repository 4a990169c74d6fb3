import assert from "node:assert/strict";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { startStatusServer } from "./status-server.js";

describe("the status server", () => {
  let server: Awaited<ReturnType<typeof startStatusServer>>;
  beforeEach(async () => {
    const routes = {
      "/livez": (query: string) => ({ status: 200, body: `ok ${query}\n` }),
      "/debug/keys": () => ({ status: 200, body: "secret\n" }),
    };
    server = await startStatusServer({ address: "0.0.0.0:0", routes });
  });
  afterEach(() => server.close());

  /** Sends these very bytes; gives all that comes back. */
  const send = (text: string, host = "127.0.0.1"): Promise<string> =>
    new Promise((resolve) => {
      let answer = "";
      const socket = connect({ host, port: Number(server.address.split(":")[1]) }, () => socket.end(text));
      socket.on("data", (chunk) => (answer += chunk.toString()));
      socket.on("error", () => undefined); // it may hang up on what it does not want to hear
      socket.on("close", () => resolve(answer));
    });
  const get = (target: string, host?: string) =>
    send(`GET ${target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`, host);

  it("answers any request line with a page, and lives on", async () => {
    for (const target of [
      "//",
      "///?",
      "/..//",
      "/%",
      "*",
      "http://",
      "http://[::",
      "/constructor",
      "/__proto__",
      "?",
      "/\u00ff",
    ])
      assert.match(await get(target), /^HTTP\/1\.1 4\d\d /, target);
    for (const text of ["\r\n\r\n", "GET\r\n\r\n", "GET / HTTP/9.9\r\n\r\n", "x".repeat(100_000), "\0\x16\x03\x01"])
      await send(text);
    assert.match(await get("/livez?a=1?2"), /^HTTP\/1\.1 200 [^]*ok a=1\?2/);
  });

  it("shows what is under /debug/ to its own machine alone", async function () {
    assert.match(await get("/debug/keys"), /secret/);
    const outside = Object.values(networkInterfaces())
      .flatMap((each) => each ?? [])
      .find(({ family, internal }) => family === "IPv4" && !internal)?.address;
    if (outside === undefined) {
      console.log("      skipped: this machine has no address but loopback");
      this.skip();
    }
    const answer = await get("/debug/keys", outside);
    assert.match(answer, /^HTTP\/1\.1 403 /);
    assert.doesNotMatch(answer, /secret/);
    assert.match(await get("/livez", outside), /^HTTP\/1\.1 200 /);
  });
});
