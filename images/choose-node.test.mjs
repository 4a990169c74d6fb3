import assert from "node:assert/strict";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { chooseNode } from "./choose-node.mjs";
import { PINNED_VERSION } from "./pinned-node.mjs";

describe("the image's Node", () => {
  const inFolder = folderPerTest();

  function script(/** @type {string} */ name, /** @type {string} */ code) {
    writeFileSync(inFolder(name), `#!/bin/sh\nPATH='${process.env.PATH}'\n${code}\n`, { mode: 0o755 });
    return inFolder(name);
  }
  const fakeNode = (/** @type {string} */ version, config = {}) =>
    script("node", `echo '${JSON.stringify({ path: "/real/node", version, config })}'`);

  /** @param {string} [named] */
  function choose(named, day = "2026-01-01") {
    let warnings = "";
    const env = { PATH: inFolder(), XDG_CACHE_HOME: inFolder() };
    const node = chooseNode(named, { env, now: new Date(day), warn: (line) => (warnings += `${line}\n`) });
    return { ...node, warnings };
  }

  it("is the named one, with a warning only after its end of life", () => {
    const node = fakeNode("26.20.0");
    assert.deepEqual(choose(node, "2029-04-30"), { path: "/real/node", version: "26.20.0", warnings: "" });
    assert.match(choose(node, "2029-05-01").warnings, /Node 26\.20\.0 .* end of life on 2029-04-30/);
  });

  it("is refused if it is missing, is not Node, or is too old", () => {
    assert.throws(() => choose(inFolder("absent")), /absent does not run as Node \(.*ENOENT/);
    assert.throws(() => choose(script("other", "echo bad flag >&2; exit 2")), /does not run as Node \(bad flag\)/);
    assert.throws(() => choose(fakeNode("24.16.0")), /Node 24\.16\.0, which is too old/);
  });

  it("is refused if it loads builtins from disk", () => {
    const defines = ["NODE_SHARED_BUILTIN_UNDICI_UNDICI_PATH=/usr/share/undici.js"];
    const node = fakeNode("26.11.0", { target_defaults: { defines } });
    assert.throws(() => choose(node), /loads builtins from disk \(\/usr\/share\/undici\.js\)/);
  });

  describe("by default (needs Linux on x64)", () => {
    before(function () {
      if (process.platform !== "linux" || process.arch !== "x64") this.skip();
    });
    const { execPath } = process;
    // The real one may be a distribution's build, which is refused.
    beforeEach(() => (process.execPath = fakeNode("26.11.0")));
    afterEach(() => (process.execPath = execPath));

    it("is the pinned one, which is downloaded once", () => {
      const install = `for prefix; do :; done; mkdir -p "$prefix/bin"; mv '${fakeNode(PINNED_VERSION)}' "$prefix/bin"`;
      const micromamba = script("micromamba", install);
      const pinned = { path: "/real/node", version: PINNED_VERSION, warnings: "" };
      assert.deepEqual(choose(), pinned);
      rmSync(micromamba);
      assert.deepEqual(choose(), pinned);
    });

    it("is the running one without micromamba, with the cause, its support and what to do", () => {
      assert.match(choose().warnings, /install micromamba\nusing Node 26\.11\.0 .* until 2029-04-30.* --node PATH/);
    });

    it("is not cached after a failed download", () => {
      script("micromamba", 'for prefix; do :; done; mkdir -p "$prefix"; echo no network >&2; exit 1');
      assert.match(choose().warnings, /micromamba failed: no network/);
      assert.deepEqual(readdirSync(inFolder("rhea-node")), []);
    });
  });
});
