import assert from "node:assert/strict";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { fileCache } from "./file-cache.js";

describe("the client's cache on disk", () => {
  const at = folderPerTest();

  it("is one private file for each way to name a cluster", () => {
    fileCache(at("cache"), { pd: ["a:1", "b:1"] }).write("kept");
    assert.equal(fileCache(at("cache"), { pd: ["b:1", "a:1"] }).read(), "kept");
    assert.equal(fileCache(at("cache"), { pd: ["a:1", "b:1"], clusterId: 7 }).read(), undefined);
    const modes = readdirSync(at("cache")).map((name) => statSync(at(`cache/${name}`)).mode & 0o777);
    assert.deepEqual(modes, [0o600]);
  });

  it("is absent where it cannot be written or is too large", () => {
    writeFileSync(at("file"), "");
    for (const cache of [fileCache(at("file/cache"), {}), fileCache(at("cache"), {})]) {
      cache.write("x".repeat(100_000));
      assert.equal(cache.read(), undefined);
    }
  });

  it("keeps a hundred files, and removes nothing that is not its own", () => {
    writeFileSync(at("other.json"), "");
    for (let clusterId = 1; clusterId <= 105; clusterId++) fileCache(at("."), { clusterId }).write("");
    const names = readdirSync(at("."));
    assert.deepEqual([names.length, names.includes("other.json")], [101, true]);
  });
});
