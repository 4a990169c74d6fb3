// `npm run packages -- [FOLDER]`: writes the tarballs that users install, by default into packages/. Each has the built code of the workspaces
// that it needs as bundled dependencies, and leaves the rest to the registry. Equal builds give equal bytes.
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { packageFiles } from "../images/packages.mjs";
import { tar } from "../images/tar.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";

/**
 * @typedef {{ name: string, folder: string, description: string, main?: string, without?: readonly string[] }} Package `main`: that of a
 *   program; `without`: dependencies that it never loads
 * @typedef {{ name: string, version: string, exports?: Record<string, Record<string, string>>,
 *   imports?: Record<string, Record<string, string>>, dependencies?: Record<string, string>, [field: string]: unknown }} Manifest
 * @typedef {Map<string, Buffer>} Files
 */

/** @type {readonly Package[]} */
const PACKAGES = [
  { name: "@rhea/client", folder: "client", description: "The client of Rhea, a strongly consistent key-value store" },
  { name: "@rhea/raft", folder: "raft", description: "Raft consensus as a library" },
  { name: "@rhea/embedded", folder: "embedded", description: "A node of Rhea and its client in your process" },
  {
    name: "rheactl",
    folder: "cli",
    description: "The command line of Rhea",
    main: "dist/bin/rheactl.js",
    without: ["@rhea/operator"], // for `kubectl rhea`
  },
];
/** Bundled too: proto turns off its 64-bit objects, which must not reach an application that uses the same version. */
const PRIVATE = "protobufjs";
/** What only tests, developers and the processes of a cluster run. */
const LEFT_OUT = /(?:^|\/)(?:testing|conformance|bin)\/|(?:\.test|-suite)\.ts$/;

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
  return new Map([...paths, ...below("gen").map((path) => `gen/${path}`)].map((path) => [path, built(folder, path)]));
}

/**
 * What Node and the compiler need of a manifest. It names no dependencies: npm would take those of a bundled package for bundled too.
 *
 * @param {Manifest} manifest
 */
function bare({ name, version, license, type, engines, main, exports, imports }) {
  const withoutSources = (/** @type {Manifest["exports"]} */ doors) =>
    doors &&
    Object.fromEntries(Object.entries(doors).map(([door, to]) => [door, { types: to.types, default: to.default }]));
  const doors = { exports: withoutSources(exports), imports: withoutSources(imports) };
  return { name, version, license, type, engines, main, ...doors };
}

/**
 * Follows the dependencies of a package.
 *
 * @param {Package} top
 * @returns {{ dependencies: Record<string, string>, bundled: Map<string, Files> }}
 */
function gather({ folder: top, without = [] }) {
  /** @type {Record<string, string>} */
  const dependencies = {};
  /** @type {Map<string, Files>} */
  const bundled = new Map();
  const visit = (/** @type {string} */ from) => {
    for (const [name, version] of Object.entries(manifestOf(from).dependencies ?? {})) {
      if (without.includes(name) || dependencies[name] === version) continue;
      if (name in dependencies)
        throw new Error(`${top} needs ${name} in two versions, ${dependencies[name]} and ${version}`);
      dependencies[name] = version;
      if (!name.startsWith("@rhea/") && name !== PRIVATE) continue;
      const folder = name === PRIVATE ? `node_modules/${name}` : name.slice("@rhea/".length);
      const files = name === PRIVATE ? packageFiles(ROOT, folder) : codeOf(folder);
      bundled.set(name, files.set("package.json", json(bare(manifestOf(folder)))));
      visit(folder);
    }
  };
  visit(top);
  return { dependencies, bundled };
}

/**
 * @param {Package} top
 * @returns {Buffer} the tarball
 */
function pack(top) {
  const { name, folder, description, main } = top;
  const { dependencies, bundled } = gather(top);
  const files = codeOf(folder).set("LICENSE", read("LICENSE"));
  if (existsSync(join(ROOT, folder, "README.md"))) files.set("README.md", read(folder, "README.md"));
  const bin = `bin/${name}.mjs`;
  if (main !== undefined)
    files.set(main, built(folder, main)).set(bin, Buffer.from(`#!/usr/bin/env node\nimport "../${main}";\n`));
  const manifest = {
    ...bare(manifestOf(folder)),
    name,
    description,
    ...(main === undefined ? {} : { bin: { [name]: bin }, exports: {} }),
    dependencies,
    bundleDependencies: [...bundled.keys()],
  };
  files.set("package.json", json(manifest));
  for (const [inner, own] of bundled) for (const [path, data] of own) files.set(`node_modules/${inner}/${path}`, data);
  /** @type {Map<string, import("../images/tar.mjs").Entry>} */
  const entries = new Map();
  for (const [path, data] of files)
    entries.set(`package/${path}`, { type: "file", mode: path === bin ? 0o755 : 0o644, data });
  return gzipSync(Buffer.concat(tar(entries).chunks));
}

const [given, ...more] = process.argv.slice(2);
if (more.length > 0 || given?.startsWith("-")) {
  process.stderr.write("usage: npm run packages -- [FOLDER]\n");
  process.exit(2);
}
await setupOrExit();
// npm runs scripts in the root, and says where the user was.
const target = given === undefined ? join(ROOT, "packages") : resolve(process.env.INIT_CWD ?? ".", given);
mkdirSync(target, { recursive: true });
for (const one of PACKAGES) {
  const file = join(target, `${one.name.replace("@", "").replace("/", "-")}-${manifestOf(one.folder).version}.tgz`);
  writeFileSync(file, pack(one));
  console.log(file);
}
