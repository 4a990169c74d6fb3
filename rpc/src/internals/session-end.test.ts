import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Http2Session, type ServerHttp2Stream } from "node:http2";
import { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { listenOnLoopback } from "@rhea/testkit";
import { SessionEnd } from "./session-end.js";

describe("a session whose client says goodbye", () => {
  it("answers its open call and ends, without the state in which Node resets calls while it reads", async () => {
    const server = createServer().on("session", (session) => new SessionEnd(session));
    const client = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
    const answer = text(client.request());
    const [stream] = (await once(server, "stream")) as [ServerHttp2Stream];
    const { session } = stream;
    assert.ok(session);
    client.goaway();
    await once(client, "goaway");
    const wasClosed = session.closed;
    stream.end("the last answer");
    await once(session, "close");
    server.close();
    assert.deepEqual([await answer, wasClosed, session.closed], ["the last answer", false, true]);
  });

  it("answers the call for which the server has closed it", async () => {
    const server = createServer().on("session", (session) => new SessionEnd(session));
    server.on("stream", (stream: ServerHttp2Stream) => {
      stream.session?.close();
      stream.resume().on("end", () => stream.end("refused"));
    });
    const client = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
    const call = client.request({ ":method": "POST" });
    await once(client, "goaway");
    await once(call.end(), "response");
    server.close();
    assert.equal(await text(call), "refused");
  });

  it("is destroyed for an error only after the read that told of it, and takes a socket along that stays open @slow", async () => {
    const stuck = new Socket();
    const server = createServer().on("session", (session) => new SessionEnd(session, stuck));
    const client = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`).on("error", () => undefined);
    client.goaway(1);
    const [session] = (await once(server, "session")) as [Http2Session];
    await once(session, "goaway");
    const wasDestroyed = session.destroyed;
    await Promise.all([once(server, "sessionError"), once(stuck, "close")]);
    server.close();
    assert.deepEqual([wasDestroyed, session.destroyed], [false, true]);
  });
});
