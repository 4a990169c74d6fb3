// Checks out and builds another commit of this repository, for upgrade tests and `npm run image -- --rev`.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { runInstall } from "../scripts/setup/install.mjs";

/**
 * Runs git and returns its output, or undefined if it fails.
 *
 * @param {string} root
 * @param {readonly string[]} args
 * @returns {string | undefined}
 */
export function git(root, args) {
  const { status, stdout } = spawnSync("git", ["-C", root, ...args], { encoding: "utf8", maxBuffer: 64 << 20 });
  return status === 0 ? stdout.trim() : undefined;
}

/**
 * Builds a commit once, into `rhea-revisions` in the user's cache directory.
 *
 * @param {string} root
 * @param {string} revision any name that git knows the commit by
 * @returns {string} the built checkout, which callers must not change
 */
export function builtRevision(root, revision) {
  const commit = git(root, ["rev-parse", "--verify", "--quiet", `${revision}^{commit}`]);
  if (commit === undefined) throw new Error(`this repository has no commit ${revision}`);
  const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "rhea-revisions");
  const built = join(cache, commit);
  if (existsSync(built)) return built;
  mkdirSync(cache, { recursive: true });
  const checkout = mkdtempSync(`${built}-`);
  try {
    unpack(root, commit, checkout);
    runInstall(checkout, `for commit ${commit.slice(0, 10)}`);
    build(checkout);
    // Another process may have built it meanwhile.
    if (!existsSync(built)) renameSync(checkout, built);
    return built;
  } finally {
    rmSync(checkout, { recursive: true, force: true });
  }
}

/**
 * @param {string} root
 * @param {string} commit
 * @param {string} checkout
 */
function unpack(root, commit, checkout) {
  const archive = join(checkout, "checkout.tar");
  mustRun(["git", "-C", root, "archive", "--format=tar", `--output=${archive}`, commit], root);
  mustRun(["tar", "-xf", archive, "-C", checkout], root);
  rmSync(archive);
}

/**
 * Compiles without checking types, in half the time: they were checked when the commit was made.
 *
 * @param {string} checkout
 */
function build(checkout) {
  // Commits without this file are compiled by tsc.
  if (existsSync(join(checkout, "scripts/setup/compile.mjs"))) {
    const script = 'import("./scripts/setup/build.mjs").then(({ runBuild }) => runBuild(process.cwd(), "product"))';
    mustRun([process.execPath, "--eval", script], checkout);
    return;
  }
  const tsc = join("node_modules", "typescript", "bin", "tsc");
  mustRun([process.execPath, tsc, "-b", "--noCheck"], checkout);
}

/**
 * @param {readonly string[]} command
 * @param {string} cwd
 */
function mustRun([program = "", ...args], cwd) {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: "utf8", maxBuffer: 64 << 20 });
  if (status === 0) return;
  throw new Error(`${program} ${args.join(" ")} failed: ${error?.message ?? `${stdout}${stderr}`}`);
}
