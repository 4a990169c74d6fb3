// `npm run packages -- [FOLDER]`: writes the tarballs that users install, by default into packages/: `rhea`, which has
// every program, `rheactl` alone, and the libraries. A library has the workspaces that it needs as bundled
// dependencies, and leaves the rest to the registry. Equal builds give equal bytes.
import { execFileSync } from "node:child_process";
import { existsSync, globSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { packageFiles } from "../images/packages.mjs";
import { tar } from "../images/tar.mjs";
import { emitDeclarations } from "./package/declarations.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";
import { WEB_OUTPUTS } from "./setup/sources.mjs";

/**
 * @typedef {{ name: string, folder: string, description: string }} Package
 * @typedef {{ name: string, version: string, exports?: Record<string, Record<string, string>>, imports?: Record<string, Record<string, string>>, dependencies?: Record<string, string>, [field: string]: unknown }} Manifest
 * @typedef {Map<string, Buffer>} Files
 */

/** @type {readonly Package[]} */
const LIBRARIES = [
  { name: "@rhea/client", folder: "client", description: "The client of Rhea, a strongly consistent key-value store" },
  { name: "@rhea/raft", folder: "raft", description: "Raft consensus as a library" },
  { name: "@rhea/embedded", folder: "embedded", description: "A node of Rhea and its client in your process" },
];
/** Bundled too: proto turns off its 64-bit objects, which must not reach an application that uses the same version. */
const PRIVATE = "protobufjs";
/** What only tests, developers and the processes of a cluster run. */
const LEFT_OUT = /(?:^|\/)(?:testing|bin)\/|\.test\.ts$/;

const read = (/** @type {string[]} */ ...path) => readFileSync(join(ROOT, ...path));
const json = (/** @type {unknown} */ value) => Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`);
/** @returns {Manifest} */
const manifestOf = (/** @type {string} */ folder) => JSON.parse(read(folder, "package.json").toString());

/** Without the pointer to a source map: those are not packed. */
const built = (/** @type {string} */ folder, /** @type {string} */ path) =>
  Buffer.from(
    read(folder, path)
      .toString()
      .replace(/^\/\/# sourceMappingURL=.*$/m, ""),
  );

/**
 * The code and types of a workspace. It goes by the sources, as `dist` may hold what an earlier build left.
 *
 * @param {string} folder
 * @returns {Files}
 */
function codeOf(folder) {
  const below = (/** @type {string} */ name) =>
    existsSync(join(ROOT, folder, name)) ? readdirSync(join(ROOT, folder, name), { recursive: true }).map(String) : [];
  const paths = below("src")
    .filter((path) => path.endsWith(".ts") && !LEFT_OUT.test(path))
    .flatMap((path) => [".js", ".d.ts"].map((ending) => `dist/${path.replace(/\.ts$/, ending)}`));
  const unbuilt = ["gen", "lazy"].flatMap((name) => below(name).map((path) => `${name}/${path}`));
  return withCommonJs(new Map([...paths, ...unbuilt].map((path) => [path, built(folder, path)])));
}

/**
 * What Node and the compiler need of a manifest. It names no dependencies: npm would take those of a bundled package
 * for bundled too.
 *
 * @param {Manifest} manifest
 */
function bare({ name, version, license, type, engines, sideEffects, main, exports, imports }) {
  const withoutSources = (/** @type {Manifest["exports"]} */ entryPoints) =>
    entryPoints && Object.fromEntries(Object.entries(entryPoints).map(([entry, to]) => [entry, conditionsOf(to)]));
  const entryPoints = { exports: withoutSources(exports), imports: withoutSources(imports) };
  // With "module": "commonjs", TypeScript before 6 ignores `exports` and reads these two instead.
  const { ".": top, ...subpaths } = exports ?? {};
  const paths = Object.entries(subpaths).map(([path, to]) => [path.slice("./".length), [to.types]]);
  const types = top && { types: top.types, typesVersions: { "*": Object.fromEntries(paths) } };
  return { name, version, license, type, engines, sideEffects, main: main ?? top?.default, ...types, ...entryPoints };
}

/**
 * Where a workspace finds a package, by path from the root. The root's `node_modules` may have another version.
 *
 * @param {string} workspace
 * @param {string} name
 */
const installedFolder = (workspace, name) =>
  relative(ROOT, dirname(createRequire(join(ROOT, workspace, "package.json")).resolve(`${name}/package.json`)));

/**
 * Follows the dependencies of a package.
 *
 * @param {Package} top
 * @returns {{ dependencies: Record<string, string>, bundled: Map<string, Files> }}
 */
function gather({ folder: top }) {
  /** @type {Record<string, string>} */
  const dependencies = {};
  /** @type {Map<string, Files>} */
  const bundled = new Map();
  const visit = (/** @type {string} */ from) => {
    for (const [name, version] of Object.entries(manifestOf(from).dependencies ?? {})) {
      if (dependencies[name] === version) continue;
      if (name in dependencies)
        throw new Error(`${top} needs ${name} in two versions, ${dependencies[name]} and ${version}`);
      dependencies[name] = version;
      if (!name.startsWith("@rhea/") && name !== PRIVATE) continue;
      const folder = name === PRIVATE ? installedFolder(from, name) : name.slice("@rhea/".length);
      const files = name === PRIVATE ? packageFiles(ROOT, folder) : codeOf(folder);
      bundled.set(name, files.set("package.json", json(bare(manifestOf(folder)))));
      visit(folder);
    }
  };
  visit(top);
  return { dependencies, bundled };
}

/**
 * Adds what the package `rhea` has to install its build of LevelDB's binding, if the package opens LevelDB.
 *
 * @param {Files} files
 */
function withBinding(files) {
  const manifest = JSON.parse(String(files.get("package.json")));
  if (!("classic-level" in manifest.dependencies)) return files;
  const rhea = JSON.parse(read("package.json").toString());
  const patterns = /** @type {string[]} */ (rhea.files).filter((path) => path.startsWith("binding/"));
  for (const path of globSync(patterns, { cwd: ROOT })) files.set(path, read(path));
  const dependencies = { ...manifest.dependencies, ...rhea.dependencies };
  const scripts = { postinstall: rhea.scripts.postinstall };
  return files.set("package.json", json({ ...manifest, dependencies, scripts }));
}

/**
 * @param {Package} top
 * @returns {Files}
 */
function libraryFiles(top) {
  const { folder, description } = top;
  const { dependencies, bundled } = gather(top);
  const manifest = { ...bare(manifestOf(folder)), description, dependencies, bundleDependencies: [...bundled.keys()] };
  const files = codeOf(folder).set("README.md", read(folder, "README.md")).set("package.json", json(manifest));
  for (const [inner, own] of bundled) for (const [path, data] of own) files.set(`node_modules/${inner}/${path}`, data);
  return files;
}

/** @returns {Files} */
function rheactlFiles() {
  const { version, license, type, engines, dependencies } = manifestOf(".");
  const [name, description, bin] = ["rheactl", "The command line of Rhea", { rheactl: "bin/rheactl.mjs" }];
  return new Map([
    ["package.json", json({ name, version, description, license, type, engines, bin, exports: {}, dependencies })],
    [bin.rheactl, Buffer.from('#!/usr/bin/env node\nimport "../cli/dist/bin/rheactl.js";\n')],
    // The bundle finds the AWS SDK and the dashboard's page by relative paths.
    ["cli/dist/bin/rheactl.js", read("cli/dist/bin/rheactl.js")],
    ["cli/dist/bin/rheactl.bundle.js", read("cli/dist/bin/rheactl.bundle.js")],
    ["backup/dist/env-node/s3/sdk.js", read("backup/dist/env-node/s3/sdk.js")],
    [WEB_OUTPUTS.script, read(WEB_OUTPUTS.script)],
    [WEB_OUTPUTS.style, read(WEB_OUTPUTS.style)],
    ["THIRD_PARTY_NOTICES", read("dist/THIRD_PARTY_NOTICES")],
  ]);
}

/**
 * @param {Files} files
 * @returns {Promise<Buffer>}
 */
async function tarball(files) {
  /** @type {Map<string, import("../images/tar.mjs").Entry>} */
  const entries = new Map();
  for (const [path, data] of files.set("LICENSE", read("LICENSE")))
    entries.set(`package/${path}`, { type: "file", mode: path.startsWith("bin/") ? 0o755 : 0o644, data });
  return gzipSync(Buffer.concat((await tar(entries)).chunks));
}

const [given, ...more] = process.argv.slice(2);
if (more.length > 0 || given?.startsWith("-")) {
  process.stderr.write("usage: npm run packages -- [FOLDER]\n");
  process.exit(2);
}
await setupOrExit();
// Not at the top: a fresh clone has esbuild only now.
const { conditionsOf, withCommonJs } = await import("./package/commonjs.mjs");
// npm runs scripts in the root, and says where the user was.
const target = given === undefined ? join(ROOT, "packages") : resolve(process.env.INIT_CWD ?? ".", given);
mkdirSync(target, { recursive: true });
const pathOf = (/** @type {string} */ name) =>
  join(target, `${name.replace("@", "").replace("/", "-")}-${manifestOf(".").version}.tgz`);

await emitDeclarations(LIBRARIES.map(({ folder }) => folder));
const pack = ["pack", "--ignore-scripts=false", "--loglevel=warn", "--pack-destination", target];
execFileSync("npm", pack, { cwd: ROOT, stdio: ["ignore", "ignore", "inherit"] });
writeFileSync(pathOf("rheactl"), await tarball(withBinding(rheactlFiles())));
for (const library of LIBRARIES) writeFileSync(pathOf(library.name), await tarball(withBinding(libraryFiles(library))));
for (const name of [...LIBRARIES.map((library) => library.name), "rheactl", "rhea"]) console.log(pathOf(name));
