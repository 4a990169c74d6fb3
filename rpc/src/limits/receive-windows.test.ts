import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import {
  connect,
  createServer,
  type ClientHttp2Session,
  type Http2Server,
  type Http2Stream,
  type ServerHttp2Stream,
} from "node:http2";
import { connect as connectTcp } from "node:net";
import { mock } from "node:test";
import { listenOnLoopback } from "@rhea/testkit";
import { SessionEnd } from "../internals/session-end.js";
import { compactChunks } from "../internals/compact-chunks.js";
import { ReceiveWindows } from "./receive-windows.js";

const MIB = 1 << 20;
const DEFAULT = 65_535;
const DATA = Buffer.alloc(5 * MIB);

const roundTrip = (session: ClientHttp2Session) => new Promise((resolve) => session.ping(resolve));
const windowOf = (session: ClientHttp2Session) => session.remoteSettings.initialWindowSize ?? 0;
const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);

describe("a server's receive windows", () => {
  const events = new EventEmitter();
  const sessions: ClientHttp2Session[] = [];
  let paused: Http2Stream[];
  let server: Http2Server;
  let windows: ReceiveWindows;
  let port: number;
  let nowMs = 0;
  const bufferedBytes = () => sum(paused.map(({ readableLength }) => readableLength));

  beforeEach(async () => {
    mock.method(performance, "now", () => nowMs);
    paused = [];
    windows = new ReceiveWindows((...report) => events.emit("ended", ...report));
    windows.close(); // the tests tick
    server = createServer({ maxSessionMemory: 1_000 }).on("session", (session) => new SessionEnd(session));
    server.on("stream", (stream: ServerHttp2Stream, { ":authority": owner = "", ":path": path }) => {
      windows.track(stream.on("error", () => undefined));
      stream.on("data", compactChunks(stream));
      if (owner !== "unknown") windows.markAuthenticated(stream, owner);
      stream.on("end", () => stream.closed || stream.respond({}, { endStream: true }));
      if (path !== "/") paused.push(stream.pause());
    });
    port = await listenOnLoopback(server);
  });
  afterEach(() => {
    mock.reset();
    for (const session of sessions.splice(0)) session.destroy();
    server.close();
  });

  function open(owner: string) {
    const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 1_000 }).on("error", () => undefined);
    sessions.push(session);
    const upload = (bytes: number, path = "/") => {
      const call = session.request({ ":method": "POST", ":path": path, ":authority": owner });
      return once(call.end(DATA.subarray(0, bytes)).resume(), "response");
    };
    return { session, upload };
  }

  async function tick(times: number): Promise<void> {
    for (let i = 0; i < times; i++) {
      nowMs += 500;
      windows.tick();
      await Promise.all(sessions.map((session) => roundTrip(session).then(() => roundTrip(session))));
    }
  }

  it("grow to 4 MiB for an authenticated caller only, and shrink when it is idle", async () => {
    await Promise.all([open("a").upload(5 * MIB), open("unknown").upload(MIB)]);
    await tick(1);
    assert.deepEqual(sessions.map(windowOf), [4 * MIB, DEFAULT]);
    await tick(15);
    assert.deepEqual(sessions.map(windowOf), [DEFAULT, DEFAULT]);
  });

  it("hold no more than a second of a slow link's traffic", async () => {
    const { session, upload } = open("a");
    for (let i = 0; i < 10; i++) await upload(100_000).then(() => tick(1));
    assert.equal(windowOf(session), 128 << 10);
  });

  it("do not strand a call that had used part of a wider window", async () => {
    const { session, upload } = open("a");
    await upload(5 * MIB);
    const call = session.request({ ":method": "POST", ":authority": "a" });
    await new Promise((resolve) => call.write(DATA.subarray(0, MIB), resolve));
    await tick(18);
    assert.equal(windowOf(session), DEFAULT);
    await once(call.end(DATA), "response");
  });

  for (const [who, count, ownerOf] of [
    ["16 MiB among an owner's connections", 8, () => "a"],
    ["64 MiB among all owners", 32, (i: number) => `user${i}`],
  ] as const) {
    it(`share ${who}, and reuse what closed ones had @slow`, async () => {
      for (let i = 0; i < count; i++) await open(ownerOf(i)).upload(3 * MIB);
      assert.ok(sum(sessions.map((session) => windowOf(session) - DEFAULT)) <= count * 2 * MIB);
      await tick(2);
      assert.deepEqual(new Set(sessions.map(windowOf)), new Set([2 * MIB]));
      for (const session of sessions.splice(1)) session.destroy();
      const { session, upload } = open("a");
      do await upload(5 * MIB);
      while (windowOf(session) < 4 * MIB);
    });
  }

  it("close while many calls of a connection are paused, which all finish later @slow", async () => {
    const { session, upload } = open("a");
    await upload(5 * MIB);
    const uploads = Array.from({ length: 20 }, () => upload(4 * MIB, "/paused"));
    while (windowOf(session) > DEFAULT) await once(session, "remoteSettings");
    await upload(MIB);
    // 12 MiB, and what loopback carries between two polls.
    assert.ok(bufferedBytes() < 40 * MIB, `${bufferedBytes() / MIB} MiB of 80 were taken`);
    for (const stream of paused) stream.resume();
    await Promise.all(uploads);
  });

  it("keep a connection that obeys them, however late its backlog is noticed @slow", async () => {
    mock.method(globalThis, "setTimeout", () => setImmediate(() => undefined));
    const { session, upload } = open("a");
    await upload(5 * MIB);
    await tick(1);
    const uploads = Array.from({ length: 10 }, () => upload(5 * MIB, "/paused"));
    while (bufferedBytes() < 20 * MIB) await roundTrip(session);
    await tick(2);
    assert.equal(windowOf(session), DEFAULT);
    for (const stream of paused) stream.resume();
    await Promise.all(uploads);
  });

  it("end a connection that keeps using a window after it was closed", async () => {
    const socket = connectTcp(port, "127.0.0.1").on("error", () => undefined);
    const [data, headers, settings, ping] = [0, 1, 4, 6];
    const send = (type: number, flags: number, streamId: number, payload: Uint8Array = Buffer.alloc(0)) =>
      socket.write(
        Buffer.concat([Buffer.of(0, payload.length >> 8, payload.length, type, flags, 0, 0, 0, streamId), payload]),
      );
    // HPACK's static table has POST and http, and the paths `/` (0x84) and `/index.html` (0x85).
    const request = (streamId: number, path: number) =>
      send(headers, 4, streamId, Buffer.of(0x83, 0x86, path, 1, 1, 97));
    const ended = once(events, "ended").finally(() => socket.destroy());
    const upload = async (streamId: number, frames: number) => {
      for (let i = 0; i < frames && !socket.destroyed; i++) {
        send(data, 0, streamId, DATA.subarray(0, 16 << 10));
        send(ping, 0, 0, DATA.subarray(0, 8));
        await Promise.race([once(events, "pong"), ended]);
      }
    };
    let unread = Buffer.alloc(0);
    socket.setNoDelay().on("data", (chunk: Buffer) => {
      for (
        unread = Buffer.concat([unread, chunk]);
        unread.length >= 9 && unread.length >= 9 + unread.readUIntBE(0, 3);
      ) {
        if (unread[3] === ping) events.emit("pong");
        if (unread[3] === settings && unread[4] === 0 && paused.length === 0) send(settings, 1, 0);
        unread = unread.subarray(9 + unread.readUIntBE(0, 3));
      }
    });
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    send(settings, 0, 0);
    request(1, 0x84);
    await upload(1, 24);
    for (let streamId = 3; streamId < 256 && !socket.destroyed; streamId += 2) {
      request(streamId, 0x85);
      await upload(streamId, 32);
    }
    assert.deepEqual(await ended, ["a", "it ignores flow control"]);
  });
});
