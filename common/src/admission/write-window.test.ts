import assert from "node:assert/strict";
import { WriteWindow } from "./write-window.js";

describe("a write window", () => {
  it("grows with the queue and the weight", () => {
    const window = new WriteWindow(1 / 4);
    assert.deepEqual([window.size(64, 1), window.size(1_000, 1), window.size(64, 3)], [24, 250, 72]);
  });

  it("follows a slow network, but not one slow round", () => {
    const window = new WriteWindow(1 / 4);
    window.onApplied(0, 1);
    window.onApplied(1, 100);
    assert.equal(window.size(64, 1), 24);
    for (let ms = 100; ms < 60_000; ms += 20) window.onApplied(ms, ms + 20);
    assert.equal(window.size(64, 1), 90);
  });
});
