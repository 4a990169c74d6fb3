import { ERRORS } from "../status.js";
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { outcomeOf } from "../replica-call.js";
import { HeaderDecoder } from "./hpack.js";
import { KeyspaceUsage, MemoryAccount } from "./memory-account.js";
import { Peer, frame, headers, standaloneUsage, message, uint32 } from "./testing/peer.js";

const ids = (count: number) => Array.from({ length: count }, (_, i) => 2 * i + 1);
const ofType = (peer: Peer, type: number) => peer.frames.filter((each) => each.type === type);
const longRequest = (id: number) => [headers(id), frame(0, 0, id, Buffer.concat([Buffer.of(0), uint32(2 << 20)]))];

describe("an HTTP/2 connection", () => {
  it("decodes the headers of RFC 7541, C.4", () => {
    const decoder = new HeaderDecoder();
    const blocks = [
      "828684418cf1e3c2e5f23a6ba0ab90f4ff",
      "828684be5886a8eb10649cbf",
      "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
    ];
    const lists = blocks.map((hex) => decoder.decode(Buffer.from(hex, "hex"), 0, hex.length / 2));
    assert.deepEqual(
      lists.map((list) => list.map(({ value }) => value).join(" ")),
      [
        "GET http / www.example.com",
        "GET http / www.example.com no-cache",
        "GET https /index.html www.example.com custom-value",
      ],
    );
  });

  it("delivers the same requests however the bytes are split, and survives any damage @slow", async () => {
    const data = Buffer.concat(["ab", "", "cde"].map((text) => message(Buffer.from(text))));
    const bytes = Buffer.concat([headers(1), frame(0, 0, 1, data.subarray(0, 9)), frame(0, 1, 1, data.subarray(9))]);
    const place = fc.nat(bytes.length - 1);
    await fc.assert(
      fc.property(fc.array(place), place, fc.nat(255), (cuts, at, byte) => {
        const [whole, damaged] = [new Peer(), new Peer()];
        whole.send(...[0, ...cuts].sort((a, b) => a - b).map((cut, i, all) => bytes.subarray(cut, all[i + 1])));
        assert.deepEqual(whole.calls[0]!.events, ["6162", "", "636465", "end"]);
        damaged.send(Buffer.from(bytes).fill(byte, at, at + 1));
        assert.equal(damaged.socket.errors, 0);
      }),
      { numRuns: 500 },
    );
  });

  it("has a client whose CA is no longer trusted send its call on a new connection", () => {
    const peer = new Peer();
    peer.send(headers(1));
    peer.calls[0]!.call.end(outcomeOf(ERRORS.foreignCertificate));
    peer.send();
    assert.deepEqual(
      peer.frames.map(({ type }) => type),
      [7, 3],
      "GOAWAY, then RST_STREAM",
    );
    assert.deepEqual([peer.frames[1]!.payload, peer.socket.isEnded], [uint32(7), true]);
  });

  it("answers 256 calls in one write", () => {
    const peer = new Peer();
    peer.send(...ids(256).flatMap((id) => [headers(id), frame(0, 1, id, message(Buffer.of(1)))]));
    for (const { call } of peer.calls) {
      call.write(message(Buffer.of(2)));
      call.end();
    }
    peer.send();
    assert.deepEqual([peer.socket.writes, peer.frames.length], [1, 768]);
  });

  it("lets a small response pass a large one, and drains that as the windows open", () => {
    const peer = new Peer();
    peer.send(headers(1), headers(3), frame(8, 0, 1, uint32(2 << 20)));
    assert.equal(peer.calls[0]!.call.write(message(Buffer.alloc(1 << 20))), false);
    peer.calls[1]!.call.write(message(Buffer.of(1)));
    peer.send();
    assert.deepEqual([ofType(peer, 0)[1]!.id, peer.calls[0]!.events], [3, []]);
    peer.send(frame(8, 0, 0, uint32(2 << 20)));
    assert.deepEqual(peer.calls[0]!.events, ["drain"]);
  });

  it("refuses the stream of a read that is cut short, and never that of a write", () => {
    for (const [method, resets] of [
      ["Range", 1],
      ["Txn", 0],
    ] as const) {
      const peer = new Peer();
      peer.send(headers(1, `/etcdserverpb.KV/${method}`));
      peer.calls[0]!.call.write(message(Buffer.alloc(9)).subarray(0, 8));
      peer.calls[0]!.call.end({ code: 14, message: "gone" });
      peer.send();
      assert.deepEqual([ofType(peer, 3).length, peer.socket.isEnded], [resets, resets === 0]);
    }
  });

  it("gives long requests 8 MiB on a connection and 32 MiB in a keyspace", () => {
    const load = standaloneUsage();
    const peers = ids(5).map(() => new Peer(load));
    for (const peer of peers) peer.send(...ids(6).flatMap(longRequest));
    assert.deepEqual(
      peers.map((peer) => ofType(peer, 8).length),
      [4, 4, 4, 4, 0],
    );
    peers[0]!.connection.destroy();
    peers[4]!.send();
    assert.equal(ofType(peers[4]!, 8).length, 4);
  });

  it("bounds the calls of a connection and of a keyspace @slow", () => {
    const load = standaloneUsage();
    const peers = ids(5).map(() => new Peer(load));
    for (const peer of peers) peer.send(...ids(4_097).map((id) => headers(id)));
    assert.deepEqual(
      peers.map(({ calls }) => calls.length),
      [4_096, 4_096, 4_096, 4_096, 0],
    );
  });

  it("ends the connection with the most unsent bytes when its keyspace has too many", () => {
    const load = standaloneUsage();
    const response = message(Buffer.alloc(1 << 20));
    const peers = [200, 100].map((count) => {
      const peer = new Peer(load);
      peer.send(headers(1));
      for (let i = 0; i < count; i++) peer.calls[0]!.call.write(response);
      peer.send();
      return peer;
    });
    assert.deepEqual(
      peers.map(({ socket }) => socket.isEnded),
      [true, false],
    );
  });

  for (const [what, chunks] of [
    ["endless CONTINUATION", [frame(1, 0, 1), ...ids(2_000).map(() => frame(9, 0, 1))]],
    ["rapid resets", ids(8_200).flatMap((id) => [headers(id), frame(3, 0, id, uint32(8))])],
    ["too many headers", [frame(1, 4, 1, Buffer.alloc(500, 0x83))]],
  ] as const) {
    it(`ends at ${what}`, () => {
      const peer = new Peer();
      peer.send(...chunks);
      assert.deepEqual([ofType(peer, 7)[0]?.payload.readUInt32BE(4), peer.socket.isEnded], [11, true]);
    });
  }

  it("gives a paused call no window, and ends a connection that sends all the same", () => {
    const peer = new Peer();
    const request = frame(0, 0, 1, message(Buffer.alloc(10_000)));
    peer.send(headers(1));
    peer.calls[0]!.call.hold(true);
    peer.send(request);
    assert.equal(ofType(peer, 8).length, 0);
    peer.calls[0]!.call.hold(false);
    peer.calls[0]!.call.hold(true);
    peer.send(request);
    assert.deepEqual([ofType(peer, 8).length, peer.socket.isEnded], [1, false]);
    peer.send(request);
    assert.equal(ofType(peer, 7)[0]?.payload.readUInt32BE(4), 3);
  });

  it("acknowledges pings in order, and delays only grpc-go's BDP ping while little is sent", async () => {
    const peer = new Peer();
    const [plain, bdp] = [Buffer.alloc(8, 1), Buffer.of(2, 4, 16, 16, 9, 14, 7, 7)];
    const acksAfter = (...pings: Buffer[]) => {
      peer.send(...pings.map((payload) => frame(6, 0, 0, payload)));
      return ofType(peer, 6)
        .map(({ payload }) => payload[0])
        .join("");
    };
    assert.deepEqual([acksAfter(plain), acksAfter(bdp), acksAfter(plain, bdp)], ["1", "1", "121"]);
    await peer.time.advance(2_000);
    assert.equal(acksAfter(bdp), "1212");
    peer.send(headers(1));
    peer.calls[0]!.call.write(message(Buffer.alloc(40_000)));
    assert.equal(acksAfter(), "12122");
  });

  it("ends if the port is full, its keyspace holds the most, and it the most of that", () => {
    const port = new MemoryAccount("the port", 1 << 20);
    const [greedy, modest] = [new KeyspaceUsage(port), new KeyspaceUsage(port)];
    const unfinished = (id: number) => [headers(id), frame(0, 0, id, message(Buffer.alloc(14_000)).subarray(0, 6))];
    const peers = [greedy, greedy, modest].map((load) => new Peer(load));
    for (const [at, count] of [20, 22, 30].entries()) peers[at]!.send(...ids(count).flatMap(unfinished));
    assert.deepEqual(
      peers.map(({ socket }) => socket.isEnded),
      [false, true, false],
    );
    peers[0]!.send(...ids(20).map((id) => frame(3, 0, id, uint32(8))));
    assert.equal(peers[0]!.connection.heldBytes, 0);
  });

  it("stops reading pings whose responses are not read", () => {
    const peer = new Peer();
    peer.socket.isReading = false;
    peer.send(...ids(20_000).map(() => frame(6, 0, 0, Buffer.alloc(8))));
    assert.ok(peer.socket.isPaused && peer.connection.sender.frames.length < 128 << 10);
  });

  for (const [what, ticks, chunks, answerBytes] of [
    ["reads no responses", 14, [headers(1)], 1 << 20],
    ["does not finish a long request", 13, longRequest(1), 0],
    ["is silent", 25, [headers(1)], 0],
  ] as const) {
    it(`disconnects a peer that ${what}`, () => {
      const peer = new Peer();
      peer.send(...chunks);
      peer.calls[0]!.call.write(message(Buffer.alloc(answerBytes)));
      let count = 0;
      peer.send();
      for (; !peer.socket.isEnded && count < 99; count++) {
        peer.connection.tick();
        peer.send();
      }
      assert.deepEqual([count, peer.calls[0]!.events], [ticks, ["cancel"]]);
    });
  }

  it("takes calls until the ping after GOAWAY is acknowledged, and ends after them", () => {
    const peer = new Peer();
    peer.connection.drain();
    peer.send();
    peer.send(headers(1), frame(6, 1, 0, ofType(peer, 6)[0]!.payload), headers(3));
    assert.deepEqual(
      ofType(peer, 7).map(({ payload }) => payload.readUInt32BE()),
      [2 ** 31 - 1, 1],
    );
    assert.deepEqual([peer.calls.length, peer.socket.isEnded], [1, false]);
    peer.calls[0]!.call.end();
    peer.send();
    assert.ok(peer.socket.isEnded);
  });

  it("counts all of a response of which a hostile peer leaves the last byte", () => {
    const peer = new Peer();
    peer.send(headers(1));
    peer.calls[0]!.call.write(message(Buffer.alloc(65_531)));
    peer.send();
    assert.ok(peer.connection.sender.queuedBytes >= 65_536);
    peer.send(frame(3, 0, 1, uint32(8)));
    assert.equal(peer.connection.sender.queuedBytes, 0);
  });
});

describe("a GET over HTTP/2", () => {
  const get = frame(1, 5, 1, Buffer.from("\x82\x86\x04\x07/health", "latin1"));
  const headOf = (peer: Peer) => String(peer.frames.find(({ type }) => type === 1)?.payload);

  it("counts as a call, and is cancelled with 503 when the port stops", () => {
    const load = standaloneUsage();
    const peer = new Peer(load);
    peer.send(get);
    assert.deepEqual([load.calls, peer.pages.size], [1, 1]);
    peer.connection.stop({ code: 14, message: "stopped" });
    peer.send();
    assert.deepEqual([load.calls, peer.pages.size], [0, 0]);
    assert.match(headOf(peer), /503/);
  });

  it("gets 503 where the keyspace has too many calls", () => {
    const peer = new Peer(Object.assign(standaloneUsage(), { calls: Infinity }));
    peer.send(get);
    assert.match(headOf(peer), /503/);
  });
});
