import assert from "node:assert/strict";
import { TransientMap } from "./transient-map.js";

describe("a map of passing entries", () => {
  it("keeps what stays, in order, while thousands come and go", () => {
    const map = new TransientMap<number, string>();
    for (let i = 0; i < 5_000; i++) {
      map.set(i, `#${i}`);
      if (i > 0 && (i - 1) % 2_000 !== 0) map.delete(i - 1);
    }
    assert.deepEqual(
      [map.values(), map.size, map.get(2_000), map.get(2_001)],
      [["#0", "#2000", "#4000", "#4999"], 4, "#2000", undefined],
    );
  });

  it("takes a new Map about every thousand entries, and more seldom the more it has to copy", () => {
    const mapsFor = (staying: number): number => {
      const map = new TransientMap<number, number>();
      for (let i = 1; i <= staying; i++) map.set(-i, i);
      let made = 0;
      const real = Map;
      globalThis.Map = new Proxy(real, { construct: (_, [from]: [[]]) => (made++, new real(from)) });
      try {
        for (let i = 0; i < 100_000; i++) {
          map.set(i, i);
          map.delete(i);
        }
      } finally {
        globalThis.Map = real;
      }
      return made;
    };
    const [empty, full] = [mapsFor(0), mapsFor(10_000)];
    assert.ok(empty >= 50 && empty <= 200 && full >= 1 && full <= 10, `${empty} and ${full} maps`);
  });
});
