import assert from "node:assert/strict";
import { Socket } from "node:net";
import { AcceptBatch } from "./accept-batch.js";

/** Counts the iterations until a batch that starts with `first` has ended. */
async function countIterations(first: Socket, iterationMs: number, each?: (batch: AcceptBatch) => void) {
  const state = { iterations: 0, hasEnded: false };
  const batch = new AcceptBatch({ monotonicMs: () => state.iterations * iterationMs, wallMs: () => 0 });
  batch.add(first);
  void batch.untilEnded().then(() => (state.hasEnded = true));
  while (!state.hasEnded && ++state.iterations < 1_000) {
    each?.(batch);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return state.iterations;
}

describe("a batch of accepted connections", () => {
  it("does not wait for a client that is silent, gone or done with its handshake", async () => {
    assert.equal(await countIterations(new Socket(), 0), 2);
    assert.equal(await countIterations(new Socket().pause().destroy(), 0), 2);
    const secured = new Socket().pause();
    assert.equal(await countIterations(secured, 0, (batch) => batch.onSecured(secured)), 2);
  });

  it("waits two seconds at most for a throttled handshake", async () => {
    assert.equal(await countIterations(new Socket().pause(), 100), 20);
  });

  it("ends at 256 connections although more arrive", async () => {
    assert.equal(await countIterations(new Socket(), 0, (batch) => batch.add(new Socket())), 255);
  });
});
