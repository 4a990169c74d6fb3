import assert from "node:assert/strict";
import type { RpcStream } from "@rhea/common";
import type { RelayFrames, RelayFramesInit } from "@rhea/proto";
import { VirtualTime } from "@rhea/testkit";
import { FlowWindow, FrameSender, type WindowBudget } from "./flow-control.js";

/** 16 KiB with the overhead of its frame. */
const CHUNK = Buffer.alloc((16 << 10) - 64);

/** A relayed call with an endless response. */
function download(budget: WindowBudget) {
  const framesTo = (send: (message: RelayFrames) => void) =>
    new FrameSender({ send } as unknown as RpcStream<RelayFrames, RelayFramesInit>, new VirtualTime().scheduler);
  let isOpen = true;
  const sender = new FlowWindow(
    1,
    framesTo(() => undefined),
  );
  const updates = framesTo(({ frames }) => frames.forEach(({ taken }) => (isOpen = sender.onWindowUpdate(taken))));
  const receiver = new FlowWindow(1, updates, budget);
  /** The KiB in flight in each of the next round trips. */
  const roundTrips = (length: number) =>
    Array.from({ length }, () => {
      let chunks = 0;
      for (; isOpen; chunks++) {
        isOpen = sender.send(CHUNK);
        receiver.onData(CHUNK);
      }
      updates.flush();
      return 16 * chunks;
    });
  return { receiver, roundTrips };
}

describe("the window of a relayed response", () => {
  it("doubles in each round trip, up to 1 MiB", () => {
    assert.deepEqual(download({ freeBytes: 4 << 20 }).roundTrips(5), [128, 256, 512, 1_024, 1_024]);
  });

  it("does not grow for a client that reads nothing", () => {
    const { receiver, roundTrips } = download({ freeBytes: 4 << 20 });
    receiver.pause(true);
    assert.deepEqual(roundTrips(2), [128, 0]);
  });

  it("grows only by what the other calls leave of the budget", () => {
    const budget = { freeBytes: 256 << 10 };
    const [first, second] = [download(budget), download(budget)];
    assert.deepEqual(first.roundTrips(4), [128, 256, 384, 384]);
    assert.deepEqual(second.roundTrips(2), [128, 128]);
    first.receiver.close();
    assert.deepEqual(second.roundTrips(4), [128, 256, 384, 384]);
  });
});
