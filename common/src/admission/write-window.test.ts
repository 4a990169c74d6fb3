import assert from "node:assert/strict";
import { WriteWindow } from "./write-window.js";

describe("a write window", () => {
  it("grows with the queue and the weight", () => {
    const window = new WriteWindow();
    assert.deepEqual([window.size(64, 1), window.size(1_000, 1), window.size(64, 3)], [32, 250, 96]);
  });

  it("follows a slow network, but not one slow round", () => {
    const window = new WriteWindow();
    window.onApplied(0, 1);
    window.onApplied(1, 100);
    assert.equal(window.size(64, 1), 32);
    for (let ms = 100; ms < 60_000; ms += 20) window.onApplied(ms, ms + 20);
    assert.equal(window.size(64, 1), 90);
  });
});
