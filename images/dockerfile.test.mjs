import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, lstatSync, readFileSync, readdirSync, readlinkSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { folderPerSuite } from "@rhea/testkit";
import { ROOT } from "../scripts/setup.mjs";
import { APP, appLayers } from "./app-layers.mjs";
import { ARCHITECTURES } from "./archive.mjs";
import { CONFIG } from "./config.mjs";
import { NODE, USER, VOLUMES, nodeLayer } from "./node-layer.mjs";
import { PINNED_VERSION } from "./pinned-node.mjs";
import { unpack } from "./unpack.mjs";

/** @typedef {import("./tar.mjs").Entry} Entry */

const ELF_MACHINE_AT = 18;
const ELF_MACHINES = new Map(Object.entries({ x64: 62, arm64: 183 }));
const DOCKERFILE = readFileSync(join(ROOT, "Dockerfile"), "utf8");
/** Raising them to buildah's defaults needs CAP_SYS_RESOURCE. */
const LIMITS = ["--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"];
/** What the build stage needs of Debian. */
const TOOLS = [
  ...["/bin", "/lib", "/lib64", "/etc/alternatives", "/usr/bin", "/usr/include", "/usr/lib", "/usr/libexec"],
  ...["/usr/aarch64-linux-gnu", "/usr/x86_64-linux-gnu"],
].filter((path) => existsSync(path));
const OTHER = process.arch === "x64" ? "arm64" : "x64";

const file = (/** @type {string | Uint8Array} */ data, mode = 0o644) =>
  /** @type {Entry} */ ({ type: "file", mode, data: Buffer.from(data) });
const run = (/** @type {string} */ program, /** @type {string[]} */ ...args) =>
  execFileSync(program, args, { cwd: ROOT, encoding: "utf8", stdio: "pipe", maxBuffer: 2 ** 26 }).trim();

describe("the Dockerfile", () => {
  it("has the Node version, user and environment of `npm run image`", () => {
    const [, last = ""] = DOCKERFILE.split("FROM ${BASE_IMAGE}");
    const all = (/** @type {string} */ name) => last.match(new RegExp(`(?<=^${name} ).*`, "gm"));
    assert.deepEqual({ User: all("USER")?.[0], Env: all("ENV"), WorkingDir: all("WORKDIR")?.[0] }, CONFIG);
    assert.ok(DOCKERFILE.includes(`/node:${PINNED_VERSION}-`));
  });
});

describe("the Dockerfile in buildah, on base images made here (needs buildah and root) @long", function () {
  this.timeout(900_000);
  const folder = folderPerSuite();
  const buildah = (/** @type {string[]} */ ...args) =>
    run("env", `HOME=${folder()}`, "buildah", `--root=${folder("storage")}`, `--runroot=${folder("run")}`, ...args);
  let isStarted = false;

  /**
   * Adds an image to the manifest list `name`.
   *
   * @param {string} name
   * @param {string} architecture
   * @param {(root: string) => void} fill
   */
  function addBase(name, architecture, fill) {
    const container = buildah("from", "scratch");
    fill(buildah("mount", container));
    const arch = `--arch=${ARCHITECTURES.get(architecture) ?? ""}`;
    buildah(
      "config",
      arch,
      "--env=PATH=/usr/local/bin:/usr/bin",
      "--env=npm_config_prefer_offline=true",
      "--env=npm_config_cache=/root/.npm",
      container,
    );
    buildah("commit", "--rm", `--manifest=localhost/${name}`, container, `${name}-${architecture}`);
  }

  /** The other architecture's images have no programs, so a build that needed emulation would fail. */
  async function makeBases() {
    const system = new Map(
      [...nodeLayer(process.execPath, (await appLayers(ROOT)).native)].filter(([path]) => !VOLUMES.has(path)),
    );
    const npm = dirname(dirname(realpathSync(run("sh", "-c", "command -v npm"))));
    addBase("node", process.arch, (root) => {
      unpack(system, root);
      cpSync(npm, join(root, "usr/local/lib/npm"), { recursive: true });
      const launcher = file(`#!/${NODE}\nrequire("../lib/npm/bin/npm-cli.js");`, 0o755);
      unpack(new Map(Object.entries({ "usr/local/bin/npm": launcher, "usr/local/LICENSE": file("") })), root);
    });
    addBase("base", process.arch, (root) => unpack(new Map([...system].filter(([path]) => path !== NODE)), root));
    addBase("node", OTHER, (root) =>
      unpack(new Map(Object.entries({ [NODE]: file(OTHER), "usr/local/LICENSE": file("") })), root),
    );
    addBase("base", OTHER, (root) => unpack(new Map([["etc/base", file(OTHER)]]), root));
  }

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

  /** Builds with this machine's npm cache, shell and compilers. Returns a container and its root directory. */
  function build(/** @type {string} */ architecture) {
    const platform = `--platform=linux/${ARCHITECTURES.get(architecture) ?? ""}`;
    const values = {
      NODE_IMAGE: "localhost/node",
      BASE_IMAGE: "localhost/base",
      NPM_CONFIG_REGISTRY: run("npm", "config", "get", "registry"),
    };
    buildah(
      ...["build", platform, `--tag=rhea-${architecture}`, "--isolation=chroot", "--pull-never"],
      ...LIMITS,
      `--volume=${run("npm", "config", "get", "cache")}:/root/.npm`,
      ...TOOLS.map((path) => `--volume=${realpathSync(path)}:${path}:ro`),
      ...Object.entries(values).map(([name, value]) => `--build-arg=${name}=${value}`),
      folder("checkout"),
    );
    const container = buildah("from", "--pull-never", ...LIMITS, platform, `localhost/rhea-${architecture}`);
    return { container, root: buildah("mount", container) };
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

  before(async function () {
    if (process.getuid?.() !== 0 || spawnSync("buildah", ["--version"]).status !== 0) this.skip();
    isStarted = true;
    const policy = file(JSON.stringify({ default: [{ type: "insecureAcceptAnything" }] }));
    unpack(new Map([[".config/containers/policy.json", policy]]), folder());
    await makeBases();
    makeCheckout();
  });
  afterEach(() => {
    if (isStarted) buildah("rm", "--all");
  });

  it("builds the files of `npm run image` from a Windows checkout, and the programs run", async () => {
    const { container, root } = build(process.arch);
    await assertContents(root, process.arch);
    const inImage = (/** @type {string[]} */ ...command) =>
      buildah("run", "--isolation=chroot", container, "--", ...command);
    for (const { name } of (await appLayers(ROOT)).launchers) assert.match(inImage(name, "--help"), /^ +--[a-z]+/m);
    const write = `const { ClassicLevel } = require("/${APP}/node_modules/classic-level");
      new ClassicLevel("/var/lib/rhea/db").put("a", "1").then(() => console.log(process.getuid()));`;
    assert.equal(inImage("node", "--eval", write), String(USER));
  });

  it("builds for the other architecture without emulation", async () => {
    const { root } = build(OTHER);
    await assertContents(root, OTHER);
    for (const path of [NODE, "etc/base"]) assert.equal(readFileSync(join(root, path), "utf8"), OTHER);
  });
});
