// Installs the Node that images contain by default: conda-forge's build of the LTS release.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { condaPackages } from "./licences.mjs";

export const PINNED_VERSION = "26.10.0";

/**
 * Node and every library that it loads except glibc, as `name=version=build` for linux-64. README.md says how to update
 * them.
 */
const PACKAGES = [
  `nodejs=${PINNED_VERSION}=ha5cdc1e_0`,
  "c-ares=1.34.8=hebe6cf0_2",
  "icu=78.3=py310h44b86e0_2",
  "libabseil=20260526.0=cxx17_h0dc7533_3",
  "libbrotlicommon=1.2.1=h39a168f_0",
  "libbrotlidec=1.2.1=ha411449_0",
  "libbrotlienc=1.2.1=h018ffa1_0",
  "libgcc=16.2.0=ha9f2e26_7",
  "libnghttp2=1.68.1=h74cf4be_1",
  "libsqlite=3.54.1=h13e7031_0",
  "libstdcxx=16.2.0=h934c35e_7",
  "libuv=1.52.1=h280c20c_1",
  "libzlib=1.3.2=h25fd6f3_3",
  "openssl=3.6.5=h781a0a9_0",
  "zstd=1.5.7=hb78ec9c_7",
];
const CREATE = [
  ...["create", "--yes", "--quiet", "--no-deps", "--always-copy", "--override-channels", "--channel", "conda-forge"],
  // Conda writes the prefix into binaries. With the real one, the image's digest would depend on the builder's home
  // directory.
  ...["--relocate-prefix", "/usr/local"],
  ...PACKAGES,
];
const INSTALL_TIMEOUT_MS = 600_000;

/**
 * Installs the pinned Node once, into `rhea-node` in the user's cache directory.
 *
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {{ path: string } | { problem: string }} the executable, or why it is unavailable
 */
export function pinnedNode(env = process.env) {
  const cache = join(env.XDG_CACHE_HOME || join(homedir(), ".cache"), "rhea-node");
  const key = createHash("sha256").update(CREATE.join(" ")).digest("hex").slice(0, 12);
  const prefix = join(cache, `${PINNED_VERSION}-${key}`);
  try {
    const platform = `${process.platform}-${process.arch}`;
    if (platform !== "linux-x64") throw new Error(`it is pinned only for linux-x64, and this is ${platform}`);
    mkdirSync(cache, { recursive: true });
    if (!existsSync(prefix)) install(prefix, env);
    const path = join(prefix, "bin/node");
    if (!existsSync(path)) throw new Error(`${prefix} is incomplete: remove it`);
    return { path };
  } catch (error) {
    return { problem: `the pinned Node ${PINNED_VERSION} is unavailable: ${/** @type {Error} */ (error).message}` };
  }
}

/**
 * @param {string} prefix appears only when it is complete
 * @param {NodeJS.ProcessEnv} env
 */
function install(prefix, env) {
  const staging = mkdtempSync(`${prefix}-`);
  const staged = join(staging, "env");
  try {
    const { status, stderr, error } = spawnSync("micromamba", [...CREATE, "--prefix", staged], {
      env,
      encoding: "utf8",
      timeout: INSTALL_TIMEOUT_MS,
    });
    if (error && "code" in error && error.code === "ENOENT")
      throw new Error("micromamba, which downloads it, is not on the PATH: install micromamba");
    if (status !== 0) throw new Error(`micromamba failed: ${error?.message ?? stderr.trim()}`);
    // Conda keeps licences only in its package cache, which users may clean.
    for (const { name, licenceFolder } of condaPackages(staged)) {
      if (licenceFolder !== undefined) cpSync(licenceFolder, join(staged, "licenses", name), { recursive: true });
    }
    // Another process may have installed it meanwhile.
    if (!existsSync(prefix)) renameSync(staged, prefix);
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}
