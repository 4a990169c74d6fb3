import assert from "node:assert/strict";
import { memoryObjectStore } from "../objects/memory-store.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { listChains } from "./catalog.js";
import { findLastEntry } from "./chain.js";
import { manifestEntry } from "./names.js";

describe("listing a chain", () => {
  it("finds the last manifest of a long segment", async () => {
    const store = memoryObjectStore();
    const id = { chain: "7-20231114T221320000Z-c2fab135", segment: "20231114T221320000Z-c2fab135" };
    assert.equal(await findLastEntry(store, id), undefined);
    for (let index = 0; index <= 5_001; index++) {
      await store.put(manifestEntry(id, index, index, true).name, Buffer.of());
      if ([0, 999, 1_000, 2_500, 5_001].includes(index)) assert.equal((await findLastEntry(store, id))?.index, index);
    }
  });

  it("does not take a point that is written during the listing for a lost one", async () => {
    const { store, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    async function* list(prefix: string) {
      yield* store.list(prefix);
      await writer.round({ force: true });
    }
    assert.deepEqual((await listChains({ ...store, list }))[0]?.damage, []);
  });
});
