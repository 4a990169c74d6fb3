import assert from "node:assert/strict";
import { ReconcilerState } from "../reconciler-state.js";
import { needsWrite, rememberWrite } from "./status-writer.js";

/** The memory of an operator that wrote `written` at time 0, or that has just started. */
function reconcilerState(written?: object): ReconcilerState {
  const known = new ReconcilerState("uid");
  if (written !== undefined) rememberWrite(known, "cluster", written, 0);
  return known;
}

const status = (leaders: number, state = "Up", message?: string) => ({
  stores: [{ name: "demo-store-0", state, leaders, ...(message === undefined ? {} : { message }) }],
});

describe("writes of a status", () => {
  it("are none where the live one is equal, also for an operator that has just started", () => {
    assert.equal(needsWrite(reconcilerState(), "cluster", status(1), status(1), 0), false);
  });

  it("happen at once when something happened", () => {
    const known = reconcilerState(status(1));
    assert.equal(needsWrite(known, "cluster", status(1, "Down"), status(1), 1), true);
  });

  it("take a field away that is no longer said", () => {
    const known = reconcilerState(status(1, "Up", "slow"));
    assert.equal(needsWrite(known, "cluster", status(1), status(1, "Up", "slow"), 1), true);
    assert.equal(needsWrite(reconcilerState(), "cluster", status(1), status(1, "Up", "slow"), 1), true);
  });

  it("wait a little where only counts move, and are made then", () => {
    const known = reconcilerState(status(1));
    assert.equal(needsWrite(known, "cluster", status(2), status(1), 1_000), false);
    assert.equal(needsWrite(known, "cluster", status(2), status(1), 5_000), true);
  });

  it("do not wait when somebody else has changed the live one", () => {
    const known = reconcilerState(status(1));
    assert.equal(needsWrite(known, "cluster", status(1), status(1, "Hacked"), 1), true);
    assert.equal(needsWrite(known, "cluster", status(2), status(1, "Hacked"), 1), true);
  });

  it("are repeated as long as the live one does not show them", () => {
    const known = reconcilerState(status(1));
    assert.equal(needsWrite(known, "cluster", status(1), undefined, 1), true);
  });
});
