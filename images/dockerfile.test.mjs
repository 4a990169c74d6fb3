import assert from "node:assert/strict";
import { existsSync, globSync, lstatSync, readFileSync, readdirSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { folderPerSuite } from "@rhea/testkit";
import { ROOT } from "../scripts/setup.mjs";
import { APP, appLayers } from "./app-layers.mjs";
import { CONFIG } from "./config.mjs";
import { USER, VOLUMES } from "./node-layer.mjs";
import { PINNED_VERSION } from "./pinned-node.mjs";
import { Buildah, canBuild, file, run } from "./testing/buildah.mjs";
import { unpack } from "./unpack.mjs";

const ELF_MACHINE_AT = 18;
const ELF_MACHINES = new Map(Object.entries({ x64: 62, arm64: 183 }));
const DOCKERFILE = readFileSync(join(ROOT, "Dockerfile"), "utf8");
const OTHER = process.arch === "x64" ? "arm64" : "x64";

describe("the Dockerfile", () => {
  it("has the Node version, user and environment of `npm run image`", () => {
    const [, last = ""] = DOCKERFILE.split("FROM ${BASE_IMAGE}");
    const all = (/** @type {string} */ name) => last.match(new RegExp(`(?<=^${name} ).*`, "gm"));
    assert.deepEqual({ User: all("USER")?.[0], Env: all("ENV"), WorkingDir: all("WORKDIR")?.[0] }, CONFIG);
    assert.ok(DOCKERFILE.includes(`/node:${PINNED_VERSION}-`));
  });
});

describe("the Dockerfile on distroless's packages (needs buildah, root and .ci/install distroless)", function () {
  this.timeout(900_000);
  const folder = folderPerSuite();
  /** @type {Buildah} */
  let buildah;

  /** As Git checks out on Windows, with what an installation and a build there leave behind. */
  function makeCheckout() {
    const paths = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0");
    const files = paths
      .filter((path) => path !== "" && existsSync(join(ROOT, path)))
      .map((path) => {
        const data = readFileSync(join(ROOT, path));
        return /** @type {const} */ ([
          path,
          file(data.includes(0) ? data : String(data).replace(/\r?\n/g, "\r\n"), 0o755),
        ]);
      });
    unpack(new Map(files), folder("checkout"));
    const installed = file(readFileSync(join(ROOT, "node_modules/.package-lock.json")));
    const leftovers = { "node_modules/.package-lock.json": installed, "store/dist/bin/rhea-store.js": file("stale") };
    unpack(new Map(Object.entries(leftovers)), folder("checkout"));
  }

  /**
   * @param {string} root
   * @param {string} architecture
   */
  async function assertContents(root, architecture) {
    const { dependencies, programs } = await appLayers(ROOT, architecture);
    const wanted = new Map([...dependencies, ...programs]);
    const found = readdirSync(join(root, APP), { recursive: true, withFileTypes: true })
      .filter((entry) => !entry.isDirectory())
      .map((entry) => join(entry.parentPath, entry.name).slice(root.length + 1));
    assert.deepEqual(
      found.filter((path) => !wanted.has(path) && !path.includes("/node_modules/@rhea/")),
      [],
    );
    const text = (/** @type {Buffer} */ data) => data.toString("latin1").replaceAll("\r\n", "\n");
    for (const [path, entry] of wanted) {
      if (entry.type === "link") assert.equal(readlinkSync(join(root, path)), entry.target);
      if (entry.type !== "file") continue;
      const data = readFileSync(join(root, path));
      // This machine's default compiler may be another than Debian's.
      if (path.endsWith(".node")) assert.equal(data.readUInt16LE(ELF_MACHINE_AT), ELF_MACHINES.get(architecture));
      else assert.ok(text(data) === text(entry.data), `${path} differs`);
      assert.equal(lstatSync(join(root, path)).mode & 0o777, entry.mode, path);
    }
    assert.ok(found.some((path) => path.includes(`/prebuilds/linux-${architecture}/rhea-`)));
    for (const path of VOLUMES.keys()) assert.equal(lstatSync(join(root, path)).uid, USER);
  }

  before(function () {
    if (!canBuild()) this.skip();
    buildah = new Buildah(folder("buildah"));
  });
  afterEach(() => void buildah.run("rm", "--all"));

  it("builds an image whose programs run, and fails without a library that Node needs @long", async () => {
    run(process.execPath, "images/write-layers.mjs", folder("first/out"));
    const container = buildah.buildImage(join(ROOT, "Dockerfile"), folder("first"));
    const inImage = (/** @type {string[]} */ ...command) =>
      buildah.run("run", "--isolation=chroot", container, "--", ...command);
    assert.deepEqual(globSync("tmp/*/*", { cwd: buildah.run("mount", container) }), [], "a compile cache");
    for (const { name } of (await appLayers(ROOT)).launchers) assert.match(inImage(name, "--help"), /^ +--[a-z]+/m);
    const write = `const { ClassicLevel } = require("/${APP}/node_modules/classic-level");
      new ClassicLevel("/var/lib/rhea/db").put("a", "1").then(() => console.log(process.getuid()));`;
    assert.equal(inImage("node", "--eval", write), String(USER));

    writeFileSync(folder("Dockerfile"), DOCKERFILE.replace(/^COPY .*libatomic.*$/m, ""));
    assert.throws(() => buildah.buildImage(folder("Dockerfile"), folder("first")), /libatomic\.so\.1: cannot open/);
  });

  it("builds the files of `npm run image` from a Windows checkout @long", async () => {
    makeCheckout();
    const firstStage = buildah.buildFirstStage(folder("checkout"), process.arch);
    const container = buildah.buildImage(folder("checkout/Dockerfile"), firstStage);
    await assertContents(buildah.run("mount", container), process.arch);
  });

  it("compiles for the other architecture without emulation @long", () => {
    makeCheckout();
    const layer = join(buildah.buildFirstStage(folder("checkout"), OTHER), "out/dependencies");
    const machines = globSync("**/*.node", { cwd: layer }).map((path) =>
      readFileSync(join(layer, path)).readUInt16LE(ELF_MACHINE_AT),
    );
    assert.deepEqual(machines, [ELF_MACHINES.get(OTHER)]);
  });
});
