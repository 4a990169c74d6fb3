import assert from "node:assert/strict";
import { Command, type CommandInit } from "../gen/rhea.js";
import { toBytes } from "./to-bytes.js";

describe("encoding into a reused buffer", () => {
  const list = (size: number): CommandInit => ({ seq: size, entries: [{ value: Buffer.alloc(size, size) }] });

  it("gives the bytes of a fresh writer, and later messages leave them alone", () => {
    const messages = [300, 0, 1 << 20, 7, 10 << 20, 200].map(list);
    const encoded = messages.map((message) => toBytes(Command, message));
    assert.deepEqual(
      encoded,
      messages.map((message) => Command.encode(message).finish()),
    );
  });

  it("leaves nothing of a message that could not be encoded", () => {
    const broken = {
      get value(): Buffer {
        throw new Error("broken");
      },
    };
    assert.throws(() => toBytes(Command, { seq: 1, entries: [broken] }));
    assert.deepEqual(toBytes(Command, list(3)), Command.encode(list(3)).finish());
  });
});
