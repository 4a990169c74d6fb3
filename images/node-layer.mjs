// Builds the image's base layer: Node, its shared libraries, and minimal system files. It has no shell or package
// manager.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { licencesOf } from "./licences.mjs";

/** The user every program runs as. */
export const USER = 65532;
/** Where the image has Node. */
export const NODE = "usr/local/bin/node";
/** Where the image has the builder's CA certificates. */
export const CA_BUNDLE = "etc/ssl/certs/ca-certificates.crt";
/**
 * The mount points of the data and the log.
 *
 * @type {ReadonlyMap<string, import("./tar.mjs").Entry>}
 */
export const VOLUMES = new Map(
  ["var/lib/rhea", "var/lib/rhea-log"].map((folder) => [folder, { type: "directory", mode: 0o750, owner: USER }]),
);

const CERTIFICATES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];
/** Opened by glibc itself where they are separate (before 2.34), so ldd does not name them. */
const NAME_SERVICE = ["libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"];

/**
 * @param {string} node the executable
 * @param {readonly string[]} nativeModules paths of `.node` files whose libraries are needed too
 * @returns {Map<string, import("./tar.mjs").Entry>}
 */
export function nodeLayer(node, nativeModules) {
  /** @type {Map<string, import("./tar.mjs").Entry>} */
  const entries = new Map();
  const add = (/** @type {string} */ name, /** @type {string} */ source, mode = 0o644) =>
    entries.set(name, { type: "file", mode, data: readFileSync(realpathSync(source)) });
  const text = (/** @type {string} */ name, /** @type {string} */ content) =>
    entries.set(name, { type: "file", mode: 0o644, data: Buffer.from(content) });

  add(NODE, node, 0o755);
  const libraries = placeLibraries(node, nativeModules);
  for (const [path, source] of libraries) add(path.slice(1), source, 0o755);
  for (const [name, data] of licencesOf(node, [...libraries.values()]))
    entries.set(`usr/share/doc/${name}`, { type: "file", mode: 0o644, data });

  text("etc/passwd", `root:x:0:0:root:/:/sbin/nologin\nrhea:x:${USER}:${USER}:rhea:/:/sbin/nologin\n`);
  text("etc/group", `root:x:0:\nrhea:x:${USER}:\n`);
  text("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n");
  const certificates = CERTIFICATES.find((path) => existsSync(path));
  if (certificates !== undefined) add(CA_BUNDLE, certificates);
  entries.set("tmp", { type: "directory", mode: 0o1777 });
  return new Map([...entries, ...VOLUMES]);
}

/**
 * Puts every library into libc's directory, which the loader searches without an RPATH or a cache.
 *
 * @param {string} node
 * @param {readonly string[]} nativeModules
 * @returns {Map<string, string>} absolute path in the image -> path here
 */
function placeLibraries(node, nativeModules) {
  // Node comes last so that its copy of a library wins, as it does at run time.
  const libraries = new Map([...nativeModules, node].flatMap(librariesOf));
  const folder = dirname(libraries.get("libc.so.6") ?? "/lib/libc.so.6");
  for (const name of NAME_SERVICE) {
    if (existsSync(join(folder, name))) libraries.set(name, join(folder, name));
  }
  return new Map([...libraries].map(([name, source]) => [resolve(folder, name), source]));
}

/**
 * Returns the shared libraries that a program or module loads. None for a static one.
 *
 * @param {string} file
 * @returns {[name: string, path: string][]} the loader's name is an absolute path
 */
function librariesOf(file) {
  const { stdout, error } = spawnSync("ldd", [file], { encoding: "utf8" });
  if (error) throw new Error(`ldd cannot be run: ${error.message}: install it (Debian: libc-bin), or use docker build`);
  const absent = /^\s*(\S+) => not found/m.exec(stdout);
  if (absent !== null) throw new Error(`${file} needs ${String(absent[1])}, which this machine does not have`);
  const lines = stdout.matchAll(/^\s*(?:(\S+) => )?(\/.+) \(0x/gm);
  return [...lines].map(([, name, path = ""]) => [name ?? path, path]);
}
