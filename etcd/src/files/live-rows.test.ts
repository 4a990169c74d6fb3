import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { LiveRows } from "./live-rows.js";

describe("LiveRows", () => {
  for (const deletionRatio of [0, 0.4, 1])
    it(`agrees with a Map if ${deletionRatio} of the rows are deletions (seed 1)`, () => {
      const [random, live, model] = [createRandom(1), new LiveRows(), new Map<string, number>()];
      for (let index = 0; index < 20_000; index++) {
        const bytes = random.bytes(3);
        const key = String(bytes.readUInt16LE(0) % 10_000).padStart(index % 2 === 0 ? 0 : 100);
        const isDeletion = bytes.readUInt8(2) < 256 * deletionRatio;
        live.add(Buffer.from(key), isDeletion);
        model.delete(key);
        if (!isDeletion) model.set(key, index);
        assert.equal(live.keyCount, model.size);
      }
      assert.deepEqual([...live.finish()], [...model.values()]);
    });
});
