import assert from "node:assert/strict";
import { TransientMap, TransientSet } from "./transient.js";

describe("transient collections", () => {
  it("keep their entries in order through many copies", () => {
    const [map, model] = [new TransientMap<number, object>(), new Map<number, object>()];
    for (let id = 0; id < 500; id++) {
      for (const one of [map, model]) one.set(id, { id });
      if (id % 50 !== 0) assert.equal(map.delete(id - 10), model.delete(id - 10));
      assert.deepEqual([map.size, ...map.values()], [model.size, ...model.values()]);
    }
  });

  it("do not yield an entry that was deleted during the iteration", () => {
    const set = new TransientSet<{ id: number }>();
    const items = Array.from({ length: 200 }, (_, id) => ({ id }));
    for (const item of items) set.add(item);
    const seen = [];
    for (const { id } of set) {
      seen.push(id);
      for (const item of items.slice(id, id + 50)) set.delete(item);
    }
    assert.deepEqual([seen, set.size], [[0, 50, 100, 150], 0]);
  });

  it("take a new Map at the given interval, and less often the more they have to copy", () => {
    const mapsFor = (staying: number): number => {
      const map = new TransientMap<number, object>(1_024);
      for (let i = 1; i <= staying; i++) map.set(-i, {});
      let made = 0;
      const real = Map;
      globalThis.Map = new Proxy(real, { construct: (_, [from]: [[]]) => (made++, new real(from)) });
      try {
        for (let i = 0; i < 100_000; i++) {
          map.set(i, {});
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
