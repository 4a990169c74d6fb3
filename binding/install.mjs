// Puts Rhea's build of the binding among classic-level's prebuilt binaries, where that package prefers it. As a
// program, this is the `postinstall` script of the packages that open LevelDB. A store runs it with
// `--required` if npm has skipped that.
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, globSync, mkdirSync, readFileSync, readdirSync } from "node:fs";
import { renameSync, rmSync, rmdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { CLASSIC_LEVEL, HOST, SOURCE_HASH, compileBinding } from "./compile.mjs";

/** @typedef {import("./compile.mjs").Target} Target */

/** Matches Rhea's builds within classic-level's folder, of any version. */
const INSTALLED_BUILDS = "prebuilds/*/rhea-*.node";
const LICENCES = ["LICENSE", "deps/leveldb/leveldb-1.20/LICENSE", "deps/snappy/snappy/COPYING"];

/**
 * The binary's path within classic-level's folder. Its loader, node-gyp-build, takes the file with the most tags that
 * fit, so another system that gets a copy of `node_modules` still finds the stock binary. To that loader, everything
 * but Alpine has glibc.
 *
 * @param {Target} target
 * @param {"glibc" | "musl"} [libc]
 */
const placeOf = ({ platform, arch }, libc = "glibc") =>
  `prebuilds/${platform}-${arch}/rhea-${SOURCE_HASH}.node.napi.${libc}.node`;

/**
 * Compiles the binary for Linux with glibc, to be shipped in an image or a release.
 *
 * @param {string} arch as Node names it
 * @returns {Promise<{ binary: string, files: Map<string, Buffer> }>} `files`: it and its licences, by their paths
 *   within classic-level's folder or this one
 * @throws {Error} that names the compiler, if it is missing or fails
 */
export async function shippedBuild(arch) {
  const target = { platform: "linux", arch };
  const binary = await compileBinding(target);
  const licences = LICENCES.map(
    (path) => `classic-level/${path}\n\n${readFileSync(join(CLASSIC_LEVEL, path), "utf8")}`,
  );
  const files = new Map([
    [placeOf(target), readFileSync(binary)],
    [`prebuilds/linux-${arch}/NOTICE`, Buffer.from(licences.join("\n"))],
  ]);
  return { binary, files };
}

/**
 * Installs the binary that a release has shipped beside this file, or else compiles one. If neither loads, it gives
 * `warn` the cause. The stock binary then remains, with which a store opens no LevelDB. Never rejects.
 *
 * @param {{ classicLevel?: string, env?: NodeJS.ProcessEnv, warn?: (message: string) => void }} [options]
 * @returns {Promise<boolean>} whether Rhea's build is installed
 */
export async function installBinding({ classicLevel = CLASSIC_LEVEL, env = process.env, warn = warnOnStderr } = {}) {
  const place = placeOf(HOST, existsSync("/etc/alpine-release") ? "musl" : "glibc");
  const [installed, shipped] = [join(classicLevel, place), fileURLToPath(new URL(place, import.meta.url))];
  if (existsSync(installed)) return true;
  try {
    for (const path of globSync(INSTALLED_BUILDS, { cwd: classicLevel }))
      if (basename(path) !== basename(place)) removeBuild(join(classicLevel, path));
    const isShipped = existsSync(shipped) && loadError(shipped) === undefined;
    const binary = isShipped ? shipped : await compileBinding(HOST, env);
    const problem = isShipped ? undefined : loadError(binary);
    if (problem !== undefined) throw new Error(`${binary} does not load: ${problem}`);
    mkdirSync(dirname(installed), { recursive: true });
    copyFileSync(binary, `${installed}.${process.pid}`);
    renameSync(`${installed}.${process.pid}`, installed);
    return true;
  } catch (error) {
    warn(/** @type {Error} */ (error).message);
    return false;
  }
}

/** @param {string} cause */
function warnOnStderr(cause) {
  console.error(`warning: ${cause}\nRhea tries again at its first start, and stores no data in LevelDB until then.`);
}

/**
 * An empty folder goes too. The loader would prefer it to that of macOS's stock binary, and find nothing.
 *
 * @param {string} path
 */
function removeBuild(path) {
  rmSync(path, { force: true });
  if (readdirSync(dirname(path)).length === 0) rmdirSync(dirname(path));
}

/**
 * Loads it in another process, which a broken binary may crash.
 *
 * @param {string} binary
 * @returns {string | undefined}
 */
function loadError(binary) {
  const script = "try { require(process.argv[1]) } catch (error) { console.error(error.message); process.exit(1) }";
  const { status, signal, stderr } = spawnSync(process.execPath, ["--input-type=commonjs", "--eval", script, binary]);
  return status === 0 ? undefined : (signal ?? String(stderr).trim());
}

if (import.meta.main) {
  if (!process.argv.includes("--required")) await installBinding();
  else if (!(await installBinding({ warn: console.error }))) process.exitCode = 1;
}
