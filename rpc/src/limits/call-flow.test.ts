import assert from "node:assert/strict";
import { once } from "node:events";
import { Duplex } from "node:stream";
import * as fc from "fast-check";
import { CallFlows } from "./call-flow.js";

const MIB = 1 << 20;

async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
}

function headerOf(size: number): Buffer {
  const header = Buffer.alloc(5);
  header.writeUIntBE(size, 0, 5);
  return header;
}

describe("the calls of a server", () => {
  let flows: CallFlows;
  beforeEach(() => {
    flows = new CallFlows();
    flows.close(); // the tests do the looking
  });
  const tick = (times: number) => {
    for (let i = 0; i < times; i++) flows.tick();
    return settle();
  };

  /** A call that has sent `sent` bytes of a message of `size`, and takes no answers. */
  function call(owner: string, size: number, sent = size) {
    const stream = new Duplex({ read: () => undefined, write: () => undefined });
    const seen = { bytes: 0, messages: [] as Buffer[], cut: "" };
    const flow = flows.open(stream, {
      path: "/A",
      owner,
      isUnary: false,
      maxRequestBytes: 16 * MIB,
      onAbort: ({ code }) => (seen.cut = code),
    });
    flow.listen((bytes) => {
      seen.bytes += bytes.length;
      seen.messages.push(bytes);
    });
    stream.push(headerOf(size));
    stream.push(Buffer.alloc(sent));
    return { stream, flow, seen };
  }

  it("keep no more than their bytes alive, and few objects while they are held", async () => {
    const { stream, flow, seen } = call("mallory", 1_000, 0);
    const chunks: Buffer[] = [];
    await settle();
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    for (let i = 0; i < 1_000; i++) {
      flow.hold(i >= 10);
      stream.push(Buffer.alloc(16 << 10, i).subarray(0, 1));
    }
    flow.hold(false);
    await settle();
    assert.deepEqual(seen.messages[0], Buffer.from(Array.from({ length: 1_000 }, (_, i) => i)));
    assert.ok(chunks.length <= 12);
    assert.ok(chunks.reduce((sum, { buffer }) => sum + buffer.byteLength, 0) <= 2_000);
  });

  it("are at most 2,048 of one owner", async () => {
    const calls = Array.from({ length: 2_049 }, () => call("a", 0));
    const outcomes = [...calls.slice(-2), call("b", 0)].map(({ seen }) => seen.cut);
    assert.deepEqual(outcomes, ["", "SERVER_BUSY", ""]);
    for (const { stream } of calls) stream.destroy();
    await settle();
    assert.equal(call("a", 0).seen.cut, "");
  });

  it("give the same messages wherever the bytes are split, also when they had to wait for capacity", async () => {
    const sizes = fc.array(fc.constantFrom(0, 1, 5, 9_000, 70_000), { maxLength: 6 });
    const cuts = fc.array(fc.oneof(fc.nat(8), fc.nat(80_000)), { maxLength: 20 });
    const property = fc.property(sizes, cuts, async (lengths, pieces) => {
      const inTheWay = call("a", 16 * MIB, 0);
      const { stream, seen } = call("a", 0);
      const messages = lengths.map((length, i) => Buffer.alloc(length, `message number ${i}.`));
      let rest = Buffer.concat(messages.flatMap((message) => [headerOf(message.length), message]));
      for (const length of [...pieces, rest.length]) {
        stream.push(rest.subarray(0, length));
        rest = rest.subarray(length);
        if (length % 2 === 0) await settle();
      }
      stream.push(null);
      inTheWay.stream.destroy();
      await once(stream, "end");
      stream.destroy();
      assert.deepEqual(seen.messages.slice(1), messages);
    });
    await fc.assert(property);
  });

  it("keep in one piece what came in one read with the headers", () => {
    const stream = new Duplex({ read: () => undefined });
    for (let i = 0; i < 100; i++) stream.push(Buffer.alloc(16 << 10).subarray(0, 1));
    flows.open(stream, { path: "/A", owner: "a", isUnary: false, maxRequestBytes: MIB, onAbort: assert.ifError });
    assert.equal((stream.read() as Buffer).buffer.byteLength, 100);
  });

  it("take no memory for a size that is only announced", async () => {
    const before = process.memoryUsage().arrayBuffers;
    for (const owner of ["a", "b", "c", "d"]) call(owner, 16 * MIB, 1);
    await settle();
    assert.ok(process.memoryUsage().arrayBuffers < before + MIB);
  });

  it("read one of an owner's 100 unfinished large messages, and meanwhile its small ones and all of others", async () => {
    const unfinished = Array.from({ length: 100 }, () => call("mallory", 16 * MIB, 1_000));
    const [small, other] = [call("mallory", 100), call("alice", MIB)];
    await settle();
    assert.equal(unfinished.filter(({ stream }) => stream.readableLength === 0).length, 1);
    assert.deepEqual([small.seen.bytes, other.seen.bytes], [100, MIB]);
    await tick(50);
    assert.ok(unfinished.every(({ stream }) => stream.destroyed));
    assert.deepEqual([small.seen.cut, other.seen.cut], ["", ""]);
  });

  it("read 64 MiB of large messages at a time, whoever sends them", async () => {
    const all = Array.from({ length: 10 }, (_, i) => call(`user ${i}`, 16 * MIB, 1_000));
    await settle();
    assert.equal(all.filter(({ stream }) => stream.readableLength === 0).length, 4);
  });

  it("wait for a slow sender, and abort it two seconds after it has stopped in another's way", async () => {
    const [slow, next] = [call("a", 16 * MIB, 0), call("a", MIB)];
    for (let i = 0; i < 10; i++) {
      slow.stream.push(Buffer.alloc(64 << 10));
      await tick(1);
    }
    assert.deepEqual([slow.seen.cut, next.seen.bytes], ["", 0]);
    await tick(4);
    assert.deepEqual([slow.seen.cut, next.seen.bytes], ["UNAVAILABLE", MIB]);
  });

  it("count a message for as long as the service holds it", async () => {
    const first = call("a", 16 * MIB);
    await settle();
    first.flow.hold(true);
    const next = call("a", MIB);
    await settle();
    assert.equal(next.seen.bytes, 0);
    first.flow.hold(false);
    await settle();
    assert.equal(next.seen.bytes, MIB);
  });

  it("keep nobody else waiting for one owner's many small messages that are held @slow", async () => {
    const held = Array.from({ length: 1_100 }, () => call("mallory", 65_000));
    await settle();
    for (const { flow } of held) flow.hold(true);
    const other = call("alice", MIB);
    await settle();
    assert.equal(other.seen.bytes, MIB);
  });

  it("read an owner's thousands of empty messages a part at a time, lose none, and read another's first", async () => {
    const flood = Array.from({ length: 4 }, () => call("mallory", 0, 5 * 999));
    const other = call("alice", 100);
    const order: string[] = [];
    const ends = [...flood, other].map(({ stream }) => {
      stream.push(null);
      return once(stream, "end").then(() => order.push(stream === other.stream ? "alice" : "mallory"));
    });
    await Promise.all(ends);
    assert.equal(order.at(-1), "mallory");
    assert.ok(flood.every(({ seen }) => seen.messages.length === 1_000));
  });

  it("end one whose answers are not taken, and one that is compressed", async () => {
    const [deaf, packed] = [call("a", 1), call("a", 2 ** 32 + 1, 1)];
    deaf.stream.write("answer");
    await tick(19);
    assert.deepEqual([deaf.stream.destroyed, packed.seen.cut], [false, "INVALID_ARGUMENT"]);
    await tick(2);
    assert.ok(deaf.stream.destroyed);
  });
});
