import assert from "node:assert/strict";
import { once } from "node:events";
import { Readable } from "node:stream";
import { setImmediate as nextIteration } from "node:timers/promises";
import * as fc from "fast-check";
import { compactChunks } from "./compact-chunks.js";

const DATA = Buffer.from(Uint32Array.from({ length: 1 << 18 }, (_, i) => i).buffer);

describe("compacted chunks", () => {
  it("keep every byte in order, whenever it arrives and the reader pauses @slow", async () => {
    const size = fc.integer({ min: 1, max: 16 << 10 });
    const step = fc.oneof(size, size, fc.constantFrom("pause", "resume", "wait"));
    const [sizes, steps] = [
      fc.array(size, { maxLength: 20, size: "max" }),
      fc.array(step, { maxLength: 40, size: "max" }),
    ];
    await fc.assert(
      fc.property(sizes, steps, async (early, later) => {
        // grpc-js hands a stream over paused.
        const stream = new Readable({ read: () => undefined }).pause();
        const chunks: Buffer[] = [];
        let sentBytes = 0;
        const send = (bytes: number) => stream.push(DATA.subarray(sentBytes, (sentBytes += bytes)));
        for (const bytes of early) send(bytes);
        const afterChunk = compactChunks(stream);
        stream.on("data", (chunk: Buffer) => chunks.push(chunk)).on("data", afterChunk);
        for (const action of later) {
          if (typeof action === "number") send(action);
          else if (action === "wait") await nextIteration();
          else stream[action]();
        }
        stream.resume();
        await nextIteration();
        assert.ok(Buffer.concat(chunks).equals(DATA.subarray(0, sentBytes)));
        stream.push(null);
        await once(stream, "end");
      }),
    );
  });
});
