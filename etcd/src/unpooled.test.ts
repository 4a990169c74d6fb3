import assert from "node:assert/strict";
import { FrameWriter } from "./http2/frame-writer.js";
import { SendQueue, Sender } from "./http2/send-queue.js";

describe("a short answer that waits at the port", () => {
  it("shares no memory with the slab that it came in", () => {
    const sender = Object.assign(new Sender(new FrameWriter(() => undefined), 1 << 16), { firstCallWindow: 0 });
    const outbox = new SendQueue(1, sender, { onSent: () => undefined });
    const answer = Buffer.from("\0\0\0\0\x02ok");
    outbox.push(answer);
    answer.fill(0);
    outbox.growWindow(100);
    sender.fill();
    assert.match(sender.frames.take(Infinity).toString(), /ok$/);
  });
});
