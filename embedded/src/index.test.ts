import assert from "node:assert/strict";
import { folderPerTest, rejection } from "@rhea/testkit";
import { CompactedError, embed, type Watch, type WatchEvent, type WatchOptions } from "./index.js";

describe("the exports of @rhea/embedded", function () {
  this.timeout(60_000);
  const at = folderPerTest();

  it("are enough to watch, and to go on after changes that are gone @slow", async () => {
    const storeEngineOptions = { storageType: "Memory", rocksDBOptions: { dbPath: at() } } as const;
    const kv = await embed({ storeEngineOptions, logLevel: "error", client: { timeoutMs: 30_000 } });
    try {
      const first: Watch = await kv.watch({ key: "a" });
      first.close();
      await kv.put("a", "1");
      // The region has kept no previous values so far.
      const options: WatchOptions = { from: first.position, previous: true };
      const abort = await rejection(kv.watch(options));
      assert.ok(abort instanceof CompactedError);
      await kv.put("a", "2");
      const second = await kv.watch({ ...options, from: abort.oldest });
      const { value, previous } = (await second[Symbol.asyncIterator]().next()).value as WatchEvent;
      assert.deepEqual([String(value), String(previous)], ["2", "1"]);
    } finally {
      await kv.close();
    }
  });
});
