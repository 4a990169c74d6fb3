import assert from "node:assert/strict";
import { mock } from "node:test";
import { ClassicLevel } from "classic-level";
import { folderPerTest } from "@rhea/testkit";
import { Database } from "./database.js";

describe("a LevelDB batch", () => {
  const inFolder = folderPerTest();
  afterEach(() => mock.restoreAll());

  for (const [name, rows, valueBytes, chained] of [
    ["of the usual size leaves no native memory to the garbage collector", 640, 4_096, 0],
    ["of small rows is copied as it grows", 200, 100, 1],
    ["of many rows is copied as it grows", 2_100, 300, 1],
    ["of many bytes is copied as it grows", 9, 1 << 20, 1],
  ] as const) {
    it(`${name}, and keeps the order of its writes`, async () => {
      const database = await Database.open(inFolder(), {});
      const spy = mock.method(ClassicLevel.prototype, "batch").mock;
      const [batch, value] = [database.batch(), Buffer.alloc(valueBytes, "v")];
      batch.put("deleted early", value);
      batch.delete("deleted early");
      batch.put("deleted late", value);
      batch.put("empty\xff", Buffer.alloc(0));
      batch.delete(`k${rows - 1}`);
      for (let i = 0; i < rows; i++) batch.put(`k${i}`, value);
      batch.delete("deleted late");
      await database.write(batch, { sync: true });
      const found = await database.getMany(["deleted early", "deleted late", "empty\xff", "k0", `k${rows - 1}`]);
      await database.close();
      assert.deepEqual(found, [undefined, undefined, Buffer.alloc(0), value, value]);
      assert.equal(spy.calls.filter((call) => !(call.result instanceof Promise)).length, chained);
    });
  }
});
