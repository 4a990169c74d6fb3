import assert from "node:assert/strict";
import { queryObjects } from "node:v8";
import { KeyIndex } from "./key-index.js";

const [KEYS, VERSIONS] = [30_000, 147];

function liveHeapBytes(): number {
  // It collects garbage first.
  queryObjects(KeyIndex, { format: "count" });
  return process.memoryUsage().heapUsed;
}

describe("the index of keys", function () {
  this.timeout(60_000);

  it("keeps no room for versions that are swept @slow", () => {
    const [index, before] = [new KeyIndex(), liveHeapBytes()];
    const version = { revision: 2, sub: 0, size: 1, createRevision: 2, count: 1, lease: 0n, isSwept: false };
    for (let at = 0; at < KEYS; at++) {
      const history = index.add(`k${at}`, version);
      while (history.versions.length < VERSIONS) history.versions.push(version);
      index.removeOldest(history, VERSIONS - 1);
    }
    const bytes = (liveHeapBytes() - before) / index.liveKeys;
    assert.ok(bytes < 600, `${bytes} bytes for each key`);
  });
});
