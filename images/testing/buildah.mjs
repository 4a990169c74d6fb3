// Builds the Dockerfile with Buildah, on stand-ins for its base images that need no registry.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, globSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../../scripts/setup.mjs";
import { ARCHITECTURES } from "../archive.mjs";
import { NODE, VOLUMES, nodeLayer } from "../node-layer.mjs";
import { unpack } from "../unpack.mjs";

const { OFFICIAL_NODE = process.execPath, DISTROLESS_ROOT = "" } = process.env;
/** Raising them to buildah's defaults needs CAP_SYS_RESOURCE. */
const LIMITS = ["--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"];
/** What the build stage needs of Debian. */
const TOOLS = [
  ...["/bin", "/lib", "/lib64", "/etc/alternatives", "/usr/bin", "/usr/include", "/usr/lib", "/usr/libexec"],
  ...["/usr/aarch64-linux-gnu", "/usr/x86_64-linux-gnu"],
].filter((path) => existsSync(path));

export const file = (/** @type {string | Uint8Array} */ data, mode = 0o644) =>
  /** @type {import("../tar.mjs").Entry} */ ({ type: "file", mode, data: Buffer.from(data) });

export const run = (/** @type {string} */ program, /** @type {string[]} */ ...args) =>
  execFileSync(program, args, { cwd: ROOT, encoding: "utf8", stdio: "pipe", maxBuffer: 2 ** 26 }).trim();

export const canBuild = () =>
  process.getuid?.() === 0 &&
  existsSync(join(DISTROLESS_ROOT, ".installed")) &&
  spawnSync("buildah", ["--version"]).status === 0;

export class Buildah {
  #home;

  /** @param {string} home an empty folder for its images */
  constructor(home) {
    this.#home = home;
    const policy = file(JSON.stringify({ default: [{ type: "insecureAcceptAnything" }] }));
    unpack(new Map([[".config/containers/policy.json", policy]]), home);
    this.#addImage("node", addNode);
    this.#addImage("base", (root) => void run("cp", "-a", `${DISTROLESS_ROOT}/.`, root));
  }

  /** @param {string[]} args */
  run(...args) {
    const home = this.#home;
    return run("env", `HOME=${home}`, "buildah", `--root=${home}/storage`, `--runroot=${home}/run`, ...args);
  }

  /**
   * Runs the first stage with this machine's npm cache, shell and compilers.
   *
   * @param {string} context
   * @param {string} architecture as Node names it
   * @returns {string} the root directory of the result
   */
  buildFirstStage(context, architecture) {
    this.#build(
      ...["--target=build", "--tag=first", `--build-arg=TARGETARCH=${ARCHITECTURES.get(architecture) ?? ""}`],
      `--build-arg=NPM_CONFIG_REGISTRY=${run("npm", "config", "get", "registry")}`,
      `--volume=${run("npm", "config", "get", "cache")}:/root/.npm`,
      ...TOOLS.map((path) => `--volume=${realpathSync(path)}:${path}:ro`),
      context,
    );
    return this.run("mount", this.run("from", "--pull-never", "localhost/first"));
  }

  /**
   * Runs the later stages, which must see nothing of this machine, and tags the result `localhost/rhea`.
   *
   * @param {string} dockerfile
   * @param {string} firstStage a directory with the first stage's `out`
   * @returns {string} a container of the image
   */
  buildImage(dockerfile, firstStage) {
    this.#build(
      "--tag=rhea",
      `--file=${dockerfile}`,
      `--build-context=build=${firstStage}`,
      join(this.#home, ".config"),
    );
    return this.run("from", "--pull-never", ...LIMITS, "localhost/rhea");
  }

  /** @param {string[]} args */
  #build(...args) {
    const images = ["--build-arg=NODE_IMAGE=localhost/node", "--build-arg=BASE_IMAGE=localhost/base"];
    this.run("build", "--isolation=chroot", "--pull-never", ...LIMITS, ...images, ...args);
  }

  /**
   * @param {string} name
   * @param {(root: string) => void} fill
   */
  #addImage(name, fill) {
    const container = this.run("from", "scratch");
    fill(this.run("mount", container));
    const npm = ["--env=npm_config_prefer_offline=true", "--env=npm_config_cache=/root/.npm"];
    this.run("config", "--env=PATH=/usr/local/bin:/usr/bin", ...(name === "node" ? npm : []), container);
    this.run("commit", "--rm", container, name);
  }
}

/**
 * As in the official image: its build of Node, npm, and Debian's libatomic.
 *
 * @param {string} root
 */
function addNode(root) {
  unpack(new Map([...nodeLayer(OFFICIAL_NODE, [])].filter(([path]) => !VOLUMES.has(path))), root);
  for (const path of globSync("/usr/lib/*-linux-gnu/libatomic.so.1*"))
    cpSync(path, join(root, path), { verbatimSymlinks: true });
  const npm = dirname(dirname(realpathSync(join(dirname(OFFICIAL_NODE), "npm"))));
  cpSync(npm, join(root, "usr/local/lib/npm"), { recursive: true });
  const launcher = file(`#!/${NODE}\nrequire("../lib/npm/bin/npm-cli.js");`, 0o755);
  unpack(new Map(Object.entries({ "usr/local/bin/npm": launcher, "usr/local/LICENSE": file("") })), root);
}
