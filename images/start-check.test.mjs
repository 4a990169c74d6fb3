import assert from "node:assert/strict";
import { dirname } from "node:path";
import { ROOT } from "../scripts/setup.mjs";
import { appLayers } from "./app-layers.mjs";
import { nodeLayer } from "./node-layer.mjs";
import { pinnedNode } from "./pinned-node.mjs";
import { checkStart } from "./start-check.mjs";

describe("an image with the pinned Node (needs micromamba and Linux on x64) @slow", function () {
  this.timeout(600_000);
  /** @type {[string, import("./tar.mjs").Entry][]} */
  let entries = [];
  let cache = "";

  before(async function () {
    const node = pinnedNode();
    if ("problem" in node) return this.skip();
    cache = dirname(dirname(dirname(node.path)));
    const { dependencies, native } = await appLayers(ROOT);
    // Without the largest packages, which the storage engine does not need, it unpacks faster.
    const packages = [...dependencies].filter(([path]) => !path.includes("/@"));
    entries = [...nodeLayer(node.path, native), ...packages];
  });

  const without = (/** @type {RegExp} */ pattern) => new Map(entries.filter(([path]) => !pattern.test(path)));

  /** @param {string[][]} [chroots] */
  function checkProgramThatReadsTheClone(chroots) {
    const main = "usr/local/bin/reader";
    const data = Buffer.from(`#!/usr/local/bin/node\nrequire(${JSON.stringify(`${ROOT}/package.json`)});`);
    const image = new Map(entries).set(main, { type: "file", mode: 0o755, data });
    return checkStart(image, [{ name: "reader", main }], chroots);
  }

  it("does not contain the path of the builder's cache", () => {
    for (const [path, entry] of entries)
      assert.ok(!`/${path}`.includes(cache) && !(entry.type === "file" && entry.data.includes(cache)), path);
  });

  it("has the licences of Node and its libraries", () => {
    for (const file of ["nodejs/LICENSE", "openssl/LICENSE.txt", "libstdcxx/RUNTIME.LIBRARY.EXCEPTION"])
      assert.ok(new Map(entries).has(`usr/share/doc/${file}`), file);
  });

  it("has Rhea's build of LevelDB's binding, and no other", () => {
    const binaries = entries.map(([path]) => path).filter((path) => path.endsWith(".node"));
    assert.match(binaries.join(), /^[^,]+\/classic-level\/prebuilds\/linux-x64\/rhea-[^,]+$/);
  });

  it("is refused without a library", () => {
    assert.throws(() => checkStart(without(/libnode/), []), /Node does not start.*libnode/s);
  });

  it("is refused without the storage engine's native module", () => {
    assert.throws(() => checkStart(without(/\.node$/), []), /No native build was found/);
  });

  it("is refused if a program needs a file of the builder (needs root or user namespaces)", function () {
    if (!checkStart(new Map(entries), []).isIsolated) this.skip();
    assert.throws(() => checkProgramThatReadsTheClone(), /reader does not start.*Cannot find module/s);
  });

  it("is checked without isolation where the root directory cannot be changed", () => {
    assert.deepEqual(checkProgramThatReadsTheClone([["false"]]), { isIsolated: false });
  });
});
