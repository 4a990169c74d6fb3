import assert from "node:assert/strict";
import { PassingMap } from "./passing-map.js";

describe("a map of passing entries", () => {
  it("keeps what stays, in order, while thousands come and go", () => {
    const map = new PassingMap<number, string>();
    for (let i = 0; i < 5_000; i++) {
      map.set(i, `#${i}`);
      if (i > 0 && (i - 1) % 2_000 !== 0) map.delete(i - 1);
    }
    assert.deepEqual(
      [map.values(), map.size, map.get(2_000), map.get(2_001)],
      [["#0", "#2000", "#4000", "#4999"], 4, "#2000", undefined],
    );
  });
});
