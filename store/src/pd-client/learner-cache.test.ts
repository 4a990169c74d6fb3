import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { LearnerCache } from "./learner-cache.js";

describe("what PD wants of learners", () => {
  it("is there again after a restart, also once it is nothing", async () => {
    const { disk, time } = createVirtualEnv();
    await time.finish(disk.mkdir("data"));
    const open = async () => {
      const book = new LearnerCache(disk, "data", silentLogger);
      await time.finish(book.load());
      return book;
    };
    for (const pinned of [[{ startKey: Buffer.from([0, 255]), endKey: Buffer.from("z") }], []]) {
      (await open()).update({ storeId: 4, perRegion: pinned.length, pinned });
      await time.advance(1_000);
      const { settings: told } = await open();
      assert.deepEqual([told?.perRegion, told?.pinned.map((range) => ({ ...range }))], [pinned.length, pinned]);
    }
  });
});
