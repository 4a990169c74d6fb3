// Another commit of this repository as a built checkout of its own: what an upgrade comes from.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { runInstall } from "../scripts/setup/install.mjs";
import { workspaces } from "../scripts/setup/workspaces.mjs";

/**
 * Asks git; undefined where it has no answer (no git, no repository, no such commit).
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
 * Checks a commit out into `checkout`, which is made, and builds it there: all of it, or `projects` and what they need. The installed packages
 * of `root` serve where the lock file wants the same ones.
 *
 * @param {string} root
 * @param {string} commit a full hash
 * @param {string} checkout
 * @param {readonly string[]} projects
 */
export function checkOut(root, commit, checkout, projects = []) {
  mkdirSync(checkout, { recursive: true });
  unpack(root, commit, checkout);
  if (foreignPackages(root) === foreignPackages(checkout)) linkPackages(root, checkout);
  else runInstall(checkout, `the lock file of ${commit.slice(0, 10)} is another one`);
  build(checkout, projects);
}

/**
 * What a lock file says of packages that are not this repository's own.
 *
 * @param {string} folder
 */
function foreignPackages(folder) {
  const { packages } = JSON.parse(readFileSync(join(folder, "package-lock.json"), "utf8"));
  return JSON.stringify(Object.entries(packages).filter(([path, { link }]) => path.includes("node_modules/") && !link));
}

/**
 * Checks a commit out into a temporary directory, builds it there and gives it to `use`; then removes it.
 *
 * @template T
 * @param {string} root
 * @param {string} commit a full hash
 * @param {(checkout: string) => T} use
 * @returns {T}
 */
export function withRevision(root, commit, use) {
  const checkout = mkdtempSync(join(tmpdir(), "rhea-revision-"));
  try {
    checkOut(root, commit, checkout);
    return use(checkout);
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
 * @param {readonly string[]} projects
 */
function build(checkout, projects) {
  // Commits without this file are compiled by tsc.
  if (existsSync(join(checkout, "scripts/setup/compile.mjs"))) {
    const script = 'import("./scripts/setup/build.mjs").then(({ runBuild }) => runBuild(process.cwd(), "product"))';
    mustRun([process.execPath, "--eval", script], checkout);
    return;
  }
  const tsc = join("node_modules", "typescript", "bin", "tsc");
  mustRun([process.execPath, tsc, "-b", "--noCheck", ...projects], checkout);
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

/**
 * Gives a checkout the installed packages of another one: a link for each, but those of our own to its own folders.
 *
 * @param {string} root
 * @param {string} checkout
 */
function linkPackages(root, checkout) {
  const link = (/** @type {string} */ from, /** @type {string} */ to) => {
    mkdirSync(dirname(to), { recursive: true });
    symlinkSync(from, to);
  };
  const modules = join(root, "node_modules");
  for (const name of readdirSync(modules)) {
    if (name === "@rhea" || name.startsWith(".")) continue;
    link(join(modules, name), join(checkout, "node_modules", name));
  }
  for (const folder of workspaces(checkout)) {
    link(join(checkout, folder), join(checkout, "node_modules", "@rhea", folder));
    const own = join(root, folder, "node_modules");
    if (existsSync(own)) link(own, join(checkout, folder, "node_modules"));
  }
}
