// Checks that an image's programs start from the image's files alone, without a container engine.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { APP } from "./app-layers.mjs";
import { NAME_A_NODE } from "./choose-node.mjs";
import { NODE, USER } from "./node-layer.mjs";
import { unpack } from "./unpack.mjs";

/** Commands that take a root directory and a program: for root, and for a user who may create user namespaces. */
const CHROOTS = [
  ["chroot", `--userspec=${USER}:${USER}`],
  ["unshare", "--map-root-user", "--root"],
];

/** Uses what Node and the programs load lazily: builtins, ICU, OpenSSL, the resolver and the storage engine. */
const PROBE = `
  const root = process.argv[1];
  require("node:repl");
  new Response();
  new Date().toLocaleString();
  require("node:tls").createSecureContext();
  require("node:dns/promises").lookup("localhost");
  const { ClassicLevel } = require("node:module").createRequire(root + "/${APP}/store/")("classic-level");
  const db = new ClassicLevel(root + "/tmp/db");
  db.put("a", "1").then(() => db.close());`;

/** @typedef {ReadonlyMap<string, import("./tar.mjs").Entry>} Entries */

/**
 * Unpacks the image, and runs Node and each program in it.
 *
 * @param {Entries} entries of all layers
 * @param {readonly { name: string, main: string }[]} programs `main`: the module that the launcher `name` imports
 * @param {readonly (readonly string[])[]} [chroots]
 * @returns {{ isIsolated: boolean }} false if this user cannot change the root directory: the programs then ran with
 *   the image's loader and libraries, but could read this machine's files
 * @throws {Error} with the output of what did not start
 */
export function checkStart(entries, programs, chroots = CHROOTS) {
  const chroot = chroots.find((command) => run([...command, "/", "true"]).status === 0);
  const scratch = mkdtempSync(join(tmpdir(), "rhea-image-"));
  const root = join(scratch, "root");
  try {
    // A container runtime provides /etc/hosts.
    const data = Buffer.from("127.0.0.1 localhost\n");
    unpack(new Map(entries).set("etc/hosts", { type: "file", mode: 0o644, data }), root);
    const node = chroot ? [...chroot, root, `/${NODE}`] : [...loaderCommand(entries, root), join(root, NODE)];
    mustStart("Node", [...node, "--eval", PROBE, chroot ? "" : root], `To use another Node, ${NAME_A_NODE}`);
    for (const { name, main } of programs) {
      const command = chroot ? [...chroot, root, `/usr/local/bin/${name}`] : [...node, join(root, main)];
      mustStart(name, [...command, "--help"], "Run `npm run build`, then try again");
    }
    return { isIsolated: chroot !== undefined };
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Runs a command without the builder's environment, such as NODE_OPTIONS and LD_LIBRARY_PATH. */
function run(/** @type {readonly string[]} */ [program = "", ...args]) {
  return spawnSync(program, args, { env: { PATH: process.env.PATH }, encoding: "utf8", timeout: 120_000 });
}

/**
 * @param {string} name
 * @param {readonly string[]} command
 * @param {string} advice
 */
function mustStart(name, command, advice) {
  const { status, signal, stderr, error } = run(command);
  if (status === 0) return;
  const cause = error?.message ?? `${signal ?? `exit code ${status}`}\n${stderr.trim()}`;
  const isDenied = /EACCES|Permission denied/.test(cause);
  const next = isDenied ? `If ${tmpdir()} is mounted noexec, set TMPDIR to another directory` : advice;
  throw new Error(`${name} does not start from the image's files: ${cause}\n${next}`);
}

/**
 * The command that runs a program with the image's libraries; empty if Node is linked statically.
 *
 * @param {Entries} entries
 * @param {string} root
 */
function loaderCommand(entries, root) {
  const paths = [...entries.keys()];
  const loader = paths.find((path) => /\/ld[^/]*\.so\.\d+$/.test(path));
  const libc = paths.find((path) => path.endsWith("/libc.so.6"));
  return loader && libc ? [join(root, loader), "--library-path", join(root, dirname(libc))] : [];
}
