import assert from "node:assert/strict";
import { globSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { HOST, compileBinding, findCompiler } from "./compile.mjs";
import { installBinding } from "./install.mjs";

describe("installing LevelDB's binding", function () {
  this.timeout(300_000);
  const inFolder = folderPerTest();
  const binaries = () => globSync("prebuilds/*/*", { cwd: inFolder("package") }).sort();
  const STOCK = "prebuilds/any/classic-level.node";

  /** @returns {Promise<string>} its warnings */
  async function install(/** @type {NodeJS.ProcessEnv} */ env) {
    let said = "";
    await installBinding({ classicLevel: inFolder("package"), env, warn: (message) => (said += message) });
    return said;
  }
  /** A compiler that tells its version, and otherwise runs `script`. */
  function brokenCompiler(/** @type {string} */ script) {
    writeFileSync(inFolder("cc"), `[ "$1" = --version ] && exit\n${script}`);
    return { PATH: process.env.PATH, CXX: `sh ${inFolder("cc")}`, XDG_CACHE_HOME: inFolder("cache") };
  }

  beforeEach(() => {
    mkdirSync(inFolder("package/prebuilds/any"), { recursive: true });
    for (const path of [STOCK, "prebuilds/any/rhea-outdated.node"]) writeFileSync(inFolder("package", path), "");
  });

  it("keeps only the prebuilt binary without a compiler, and says so", async () => {
    assert.match(await install({ PATH: inFolder() }), /needs the C\+\+ compiler c\+\+/);
    assert.deepEqual(binaries(), [STOCK]);
  });

  it("leaves no empty folder, which would hide the prebuilt binary of macOS", async () => {
    mkdirSync(inFolder("package/prebuilds/darwin-arm64"));
    writeFileSync(inFolder("package/prebuilds/darwin-arm64/rhea-outdated.node"), "");
    await install({ PATH: inFolder() });
    assert.deepEqual(readdirSync(inFolder("package/prebuilds")), ["any"]);
  });

  it("keeps the prebuilt binary if the compiler fails, and caches nothing", async () => {
    assert.match(await install(brokenCompiler("echo no C++23 >&2; exit 1")), /cc failed to compile .*\nno C\+\+23$/);
    assert.deepEqual([binaries(), readdirSync(inFolder("cache/rhea-binding"))], [[STOCK], []]);
  });

  it("keeps the prebuilt binary if its own does not load @slow", async () => {
    assert.match(await install(brokenCompiler("echo junk > binding.node")), /\.node does not load: /);
    assert.deepEqual(binaries(), [STOCK]);
  });

  it("installs its build, and then needs no compiler (needs a C++ compiler) @slow", async function () {
    try {
      findCompiler(HOST);
    } catch {
      this.skip();
    }
    assert.equal(await install(process.env), "");
    assert.equal(await install({ PATH: inFolder() }), "");
    const [stock, own = "", ...more] = binaries();
    assert.deepEqual([stock, more], [STOCK, []]);
    assert.ok(readFileSync(inFolder("package", own)).equals(readFileSync(await compileBinding(HOST))));
  });
});
