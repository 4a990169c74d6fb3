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
});
