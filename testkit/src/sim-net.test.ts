import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { EventQueue } from "./event-queue.js";
import { createRandom } from "./random.js";
import { createSimNet } from "./sim-net.js";
import { textMethod } from "./text-method.js";

const Upper = textMethod("Upper", "unary");
const Talk = textMethod("Talk", "stream");

describe("simulated network", () => {
  it("carries calls and streams, and holds them back while blocked", async () => {
    const queue = new EventQueue();
    const net = createSimNet(queue, createRandom(3));
    const a = net.processNet("a").net;
    const b = net.processNet("b").net;
    const server = b.createServer();
    server.unary(Upper, (text) =>
      text === "no" ? Promise.reject(new RheaError("NOT_FOUND", "none")) : Promise.resolve(text.toUpperCase()),
    );
    server.stream(Talk, (stream) => {
      stream.listen({ onMessage: (text) => void stream.send(`${text}!`), onClose: () => undefined });
    });
    await server.listen("b:1");
    const channel = a.connect("b:1");
    const answers: string[] = [];
    void channel.unary(Upper, "x", { timeoutMs: 100 }).then((text) => answers.push(text));
    void channel
      .unary(Upper, "no", { timeoutMs: 100 })
      .catch((error: unknown) => answers.push(RheaError.from(error).code));
    void a
      .connect("b:9")
      .unary(Upper, "x", { timeoutMs: 100 })
      .catch((error: unknown) => answers.push(RheaError.from(error).code));
    const stream = channel.stream(Talk);
    const closed: (Error | undefined)[] = [];
    stream.listen({ onMessage: (text) => answers.push(text), onClose: (error) => closed.push(error) });
    stream.send("1");
    stream.send("2");
    await queue.runUntil(200);
    assert.deepEqual(answers.toSorted(), ["1!", "2!", "NOT_FOUND", "UNAVAILABLE", "X"]);
    net.block("a", "b");
    stream.send("3");
    await queue.runUntil(1000);
    assert.deepEqual(closed, []);
    net.unblockAll();
    await queue.runUntil(1200);
    assert(answers.includes("3!"));
    net.block("b", "a");
    stream.send("4");
    await queue.runUntil(10_000);
    assert.deepEqual(
      closed.map((error) => RheaError.from(error).code),
      ["UNAVAILABLE"],
    );
  });

  it("resets the streams of a killed process", async () => {
    const queue = new EventQueue();
    const net = createSimNet(queue, createRandom(4));
    const a = net.processNet("a").net;
    const b = net.processNet("b");
    const server = b.net.createServer();
    const ends: string[] = [];
    server.stream(Talk, (stream) => {
      stream.listen({ onMessage: () => undefined, onClose: () => ends.push("dead process heard") });
    });
    await server.listen("b:1");
    const stream = a.connect("b:1").stream(Talk);
    stream.listen({ onMessage: () => undefined, onClose: () => ends.push("a") });
    stream.send("1");
    await queue.runUntil(50);
    b.kill();
    await queue.runUntil(100);
    assert.deepEqual(ends, ["a"]);
  });

  it("loses, doubles and reorders messages of unreliable methods only", async () => {
    const queue = new EventQueue();
    const net = createSimNet(queue, createRandom(5));
    net.faults.unreliable = [Talk.path];
    Object.assign(net.faults, { lossRatio: 0.2, duplicateRatio: 0.2, reorderRatio: 0.3 });
    const heard: number[] = [];
    const server = net.processNet("b").net.createServer();
    server.stream(Talk, (stream) => {
      stream.listen({ onMessage: (text) => heard.push(Number(text)), onClose: () => undefined });
    });
    await server.listen("b:1");
    const stream = net.processNet("a").net.connect("b:1").stream(Talk);
    for (let i = 0; i < 200; i++) stream.send(String(i));
    await queue.runUntil(1000);
    assert.equal(heard[0], 0, "the first message of a stream arrives, first");
    const distinct = new Set(heard);
    assert(distinct.size < 190 && distinct.size > 100, "some are lost");
    assert(heard.length > distinct.size, "some are doubled");
    assert(
      heard.some((value, i) => i > 0 && value < (heard[i - 1] ?? 0)),
      "some are reordered",
    );
  });
});
