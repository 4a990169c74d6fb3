// Compiles classic-level's sources with classic-level.patch. It calls the compiler itself, because node-gyp would also
// need Python and make.
import { execFile, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, globSync, mkdirSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { renameSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { availableParallelism, homedir } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { promisify } from "node:util";
import { applyPatch, parsePatch } from "diff";

/** @typedef {{ platform: string, arch: string }} Target as Node names them */

/** @type {Target} */
export const HOST = { platform: process.platform, arch: process.arch };

const folderOf = (/** @type {string} */ name, from = import.meta.url) =>
  dirname(createRequire(from).resolve(`${name}/package.json`));

/** The installed package. */
export const CLASSIC_LEVEL = folderOf("classic-level");

/** Git may check it out with CRLF. */
export const PATCH = readFileSync(new URL("classic-level.patch", import.meta.url), "utf8").replaceAll("\r\n", "\n");
const LEVELDB = "deps/leveldb/leveldb-1.20";
const SNAPPY = "deps/snappy/snappy";
const NOT_IN_LIBRARY = /test|\/(?:c|db_bench|dumpfile|histogram|leveldbutil|snappy-c)\.cc$/;

const SYSTEMS = {
  linux: { define: "-DOS_LINUX", snappy: "linux", link: ["-shared", "-pthread", "-s", "-Wl,--exclude-libs,ALL"] },
  darwin: { define: "-DOS_MACOSX", snappy: "mac", link: ["-bundle", "-undefined", "dynamic_lookup"] },
};
const systemOf = (/** @type {string} */ platform) => SYSTEMS[/** @type {keyof typeof SYSTEMS} */ (platform)];
/** @type {Readonly<Record<string, string>>} */
const TRIPLES = { x64: "x86_64-linux-gnu", arm64: "aarch64-linux-gnu" };

const hashOf = (/** @type {readonly string[]} */ parts) =>
  createHash("sha256").update(parts.join("\0").replaceAll("\r\n", "\n")).digest("hex").slice(0, 16);

/** Changes with the sources and the flags. */
export const SOURCE_HASH = hashOf([
  PATCH,
  readFileSync(new URL(import.meta.url), "utf8"),
  ...["binding.cc", "package.json"].map((name) => readFileSync(join(CLASSIC_LEVEL, name), "utf8")),
]);

/**
 * Returns the path of the binary for `target`. It is compiled once for each compiler, into `rhea-binding` in the user's
 * cache directory.
 *
 * @param {Target} target
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 * @throws {Error} that names the compiler, if it is missing or fails
 */
export async function compileBinding(target, env = process.env) {
  const { command, version } = findCompiler(target, env);
  const cache = join(env.XDG_CACHE_HOME || join(homedir(), ".cache"), "rhea-binding");
  const binary = join(cache, `${target.platform}-${target.arch}-${hashOf([SOURCE_HASH, ...command, version])}.node`);
  if (existsSync(binary)) return binary;
  process.stderr.write(`compiling LevelDB's binding for ${target.arch} with ${command.join(" ")}...\n`);
  mkdirSync(cache, { recursive: true });
  using scratch = mkdtempDisposableSync(`${binary}-`);
  writeSources(scratch.path);
  /** @param {readonly string[]} args */
  const run = async (args) => {
    const [program = "", ...first] = command;
    return (await promisify(execFile)(program, [...first, ...args], { cwd: scratch.path, env })).stdout.trim();
  };
  try {
    renameSync(join(scratch.path, await build(scratch.path, target, run)), binary);
  } catch (cause) {
    const { message, stderr } = /** @type {Error & { stderr?: string }} */ (cause);
    const output = (stderr || message).trim().split("\n").slice(0, 10).join("\n");
    throw new Error(`${command.join(" ")} failed to compile LevelDB's binding, which needs C++23:\n${output}`, {
      cause,
    });
  }
  return binary;
}

/**
 * @param {Target} target
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {{ command: string[], version: string }}
 * @throws {Error} that says what to install
 */
export function findCompiler({ platform, arch }, env = process.env) {
  const isHost = platform === HOST.platform && arch === HOST.arch;
  const triple = TRIPLES[arch];
  if (isHost ? !(platform in SYSTEMS) : platform !== "linux" || triple === undefined)
    throw new Error(`LevelDB's binding cannot be compiled for ${platform}-${arch}`);
  const [variable, usual, debian] = isHost
    ? ["CXX", "c++", "g++"]
    : ["CROSS_CXX", `${triple}-g++`, `g++-${triple}`.replace("_", "-")];
  const [program = "", ...args] = (env[variable]?.trim() || usual).split(/\s+/);
  const { status, stdout } = spawnSync(program, [...args, "--version"], { env, encoding: "utf8" });
  if (status === 0) return { command: [program, ...args], version: stdout };
  throw new Error(
    `LevelDB's binding for ${arch} needs the C++ compiler ${program}, which does not run: ` +
      `install it (Debian: ${debian}), or name another in ${variable}`,
  );
}

/**
 * Writes the patched sources, and the headers that they include. With relative paths only, equal input gives an equal
 * binary.
 *
 * @param {string} folder
 */
export function writeSources(folder) {
  for (const name of ["binding.cc", "deps"]) cpSync(join(CLASSIC_LEVEL, name), join(folder, name), { recursive: true });
  cpSync(join(folderOf("node-api-headers"), "include"), join(folder, "include"), { recursive: true });
  cpSync(
    join(folderOf("napi-macros", join(CLASSIC_LEVEL, "index.js")), "napi-macros.h"),
    join(folder, "include/napi-macros.h"),
  );
  for (const patch of parsePatch(PATCH)) {
    const path = join(folder, String(patch.newFileName).slice("b/".length));
    const patched = applyPatch(readFileSync(path, "utf8"), patch);
    if (patched === false) throw new Error(`classic-level.patch does not apply to ${patch.newFileName}`);
    writeFileSync(path, patched);
  }
}

/**
 * @param {string} source path in the folder of {@link writeSources}
 * @param {Target} target
 * @returns {string[]}
 */
export function flagsOf(source, { platform, arch }) {
  const { define, snappy } = systemOf(platform);
  const includes = ["include", LEVELDB, `${LEVELDB}/include`, SNAPPY, `deps/snappy/${snappy}`];
  return [
    ...["-O2", "-DNDEBUG", "-fPIC", "-fvisibility=hidden", "-fno-exceptions", "-fno-rtti", "-pthread"],
    ...[define, "-DLEVELDB_PLATFORM_POSIX", "-DSNAPPY", "-DHAVE_CONFIG_H", "-DNODE_GYP_MODULE_NAME=classic_level"],
    ...includes.map((folder) => `-I${folder}`),
    source === "binding.cc" ? "-std=c++23" : "-std=c++11",
    // This file asks the processor before it uses the instructions.
    ...(arch === "x64" && source.endsWith("_sse.cc") ? ["-DLEVELDB_PLATFORM_POSIX_SSE", "-msse4.2"] : []),
  ];
}

/**
 * @param {string} folder
 * @param {Target} target
 * @param {(args: readonly string[]) => Promise<string>} run
 * @returns {Promise<string>} the binary's name in `folder`
 */
async function build(folder, target, run) {
  const libraries = globSync([`${LEVELDB}/{db,port,table,util}/*.cc`, `${SNAPPY}/*.cc`], { cwd: folder });
  // A compiler that is too old fails at the first.
  const sources = ["binding.cc", ...libraries.filter((path) => !NOT_IN_LIBRARY.test(path)).sort()];
  const queue = [...sources];
  const work = async () => {
    try {
      for (let source; (source = queue.shift());)
        await run([...flagsOf(source, target), "-w", "-c", source, "-o", `${source}.o`]);
    } finally {
      queue.length = 0;
    }
  };
  const results = await Promise.allSettled(Array.from({ length: Math.min(availableParallelism(), 8) }, work));
  for (const result of results) if (result.status === "rejected") throw result.reason;
  // The compiler's libstdc++ may be newer than the one that Node runs with. macOS and Fedora have no static one.
  const isStatic = isAbsolute(await run(["-print-file-name=libstdc++.a"]));
  const link = [...systemOf(target.platform).link, ...(isStatic ? ["-static-libstdc++", "-static-libgcc"] : [])];
  await run([...link, ...sources.map((source) => `${source}.o`), "-o", "binding.node"]);
  return "binding.node";
}
