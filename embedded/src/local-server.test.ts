import assert from "node:assert/strict";
import { RheaError, isUnknownCall, type RpcMethod, type RpcStream } from "@rhea/common";
import { VirtualTime, rejection } from "@rhea/testkit";
import { LocalServer } from "./local-server.js";

const MIB = 1 << 20;
const copy = (bytes: Uint8Array): Buffer => Buffer.from(bytes);
const codec = { encodeRequest: copy, decodeRequest: copy, encodeResponse: copy, decodeResponse: copy };
const STREAM: RpcMethod<Buffer, Buffer, Buffer, Buffer> = { path: "/t/Stream", kind: "stream", ...codec };
const UNARY: typeof STREAM = { path: "/t/Unary", kind: "unary", ...codec };

/** What an end hears, in order. */
function listenTo(stream: RpcStream<Buffer, Buffer>, onMessage = (): void => undefined): string[] {
  const heard: string[] = [];
  stream.listen({
    onMessage: (message) => {
      heard.push(message.length > 9 ? "large" : String(message));
      onMessage();
    },
    onDrain: () => heard.push("drain"),
    onClose: (error) => heard.push(error === undefined ? "end" : RheaError.from(error).code),
  });
  return heard;
}

async function open(answer = async (request: Buffer): Promise<Buffer> => request) {
  const time = new VirtualTime();
  const server = new LocalServer(time.scheduler);
  const served: RpcStream<Buffer, Buffer>[] = [];
  server.stream(STREAM, (stream) => served.push(stream));
  server.unary(UNARY, answer);
  const channel = server.connect(await server.listen("here:1"));
  const near = channel.stream(STREAM);
  return { time, server, channel, served, near, far: served[0]! };
}

describe("a stream within the process", () => {
  it("delivers in order, later than `send`, and what was sent, whatever becomes of the buffer", async () => {
    const { time, near, far } = await open();
    const heard = listenTo(far);
    const buffer = Buffer.alloc(1);
    for (const letter of "abc") near.send(buffer.fill(letter));
    assert.equal(heard.length, 0);
    await time.settle();
    assert.deepEqual(heard, ["a", "b", "c"]);
  });

  it("keeps messages and their end for a listener that comes late, and tells each side of the end once", async () => {
    const { time, channel, near, far } = await open();
    const atNear = listenTo(near);
    near.send(Buffer.from("a"));
    near.close();
    assert.equal(near.send(Buffer.from("b")), false);
    await time.settle();
    const atFar = listenTo(far, () => void far.send(Buffer.from("answer")));
    await time.settle();
    channel.close();
    await time.settle();
    assert.deepEqual([atFar.join(), atNear.join()], ["a,end", "answer,end"]);
  });

  it("drops what is queued when it is closed with an error", async () => {
    const { time, near, far } = await open();
    const heard = [listenTo(near), listenTo(far)];
    near.send(Buffer.from("a"));
    far.close(new RheaError("SHUTTING_DOWN", "now"));
    await time.settle();
    assert.deepEqual([heard, near.queuedBytes], [[["SHUTTING_DOWN"], ["SHUTTING_DOWN"]], 0]);
  });

  it("stops the sender while the server holds it, and tells it of the drain", async () => {
    const { time, near, far } = await open();
    const [atNear, atFar] = [listenTo(near), listenTo(far, () => far.hold?.(true))];
    assert.deepEqual(
      [1, 2].map(() => near.send(Buffer.alloc(3 * MIB))),
      [true, false],
    );
    await time.settle();
    assert.deepEqual([atFar.join(), atNear.join(), near.queuedBytes], ["large", "", 3 * MIB]);
    far.hold?.(false);
    await time.settle();
    assert.deepEqual([atFar.join(), atNear.join(), near.queuedBytes], ["large,large", "drain", 0]);
  });

  it("breaks on a message that no network would carry", async () => {
    const { time, near, far } = await open();
    const heard = listenTo(far);
    near.send(Buffer.alloc(16 * MIB + 1));
    await time.settle();
    assert.deepEqual(heard, ["BATCH_TOO_LARGE"]);
  });

  for (const part of ["channel", "server"] as const) {
    it(`breaks when its ${part} is closed, and so does a later one`, async () => {
      const world = await open();
      const heard = [listenTo(world.near), listenTo(world.far)];
      await world[part].close();
      heard.push(listenTo(world.channel.stream(STREAM)));
      await world.time.settle();
      assert.deepEqual([heard.join(), world.served.length], ["UNAVAILABLE,UNAVAILABLE,UNAVAILABLE", 1]);
    });
  }
});

describe("a call within the process", () => {
  const [request, within] = [Buffer.from("a"), { timeoutMs: 100 }];

  it("is answered, or fails with the server's error", async () => {
    const { time, channel } = await open(async (asked) => {
      if (asked.length === 0) throw new RheaError("NOT_FOUND", "nothing");
      return asked;
    });
    assert.deepEqual(await time.finish(channel.unary(UNARY, request, within)), request);
    await assert.rejects(time.finish(channel.unary(UNARY, Buffer.alloc(0), within)), { code: "NOT_FOUND" });
    const unknown = channel.unary({ ...UNARY, path: "/t/Other" }, request, within);
    assert.ok(isUnknownCall(await rejection(time.finish(unknown))));
  });

  it("ends by its time, its signal and its server", async () => {
    const { time, channel, server } = await open(() => new Promise(() => undefined));
    await assert.rejects(time.finish(channel.unary(UNARY, request, within)), { code: "DEADLINE_EXCEEDED" });
    const abort = new AbortController();
    const cancelled = rejection(channel.unary(UNARY, request, { ...within, signal: abort.signal }));
    const cut = rejection(channel.unary(UNARY, request, within));
    await time.settle();
    abort.abort();
    server.abort("its disk failed");
    assert.deepEqual([(await cancelled).code, (await cut).code], ["CANCELLED", "UNAVAILABLE"]);
    await assert.rejects(time.finish(channel.unary(UNARY, request, within)), { message: /its disk failed/ });
  });
});
