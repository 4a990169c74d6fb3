// The places that declare Rhea's version: checks that they agree, and rewrites them.
import { globSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { workspaces } from "../setup/workspaces.mjs";

/** @typedef {{ place: string, version: string | undefined }} Declaration */
/** @typedef {readonly [file: string, pattern: RegExp]} Place Each match of the global pattern is a version. */

/** The version of one of our packages, or of a dependency on one. */
const IN_PACKAGE = /(?<="name": "(?:rhea|@rhea\/[\w-]+)",\s+"version": "|"@rhea\/[\w-]+": ")[^"]+/g;
const IMAGE_TAG = /(?<=image[:=] ?(?:\S+\/)?rhea:)[\w.-]+/g;
/** The version of one of our Maven modules, of a dependency on one, or of the property that stands for it. */
const IN_POM = /(?<=<artifactId>rhea-[\w-]+<\/artifactId>\s+<version>|<rhea\.version>)\d[^<]*/g;
const POMS = ["clients/java/{,*/}{pom.xml,README.md}", "{bench/etcd/java,e2e/clients/driver/java,examples/*}/pom.xml"];

const read = (/** @type {string} */ root, /** @type {string} */ file) => readFileSync(join(root, file), "utf8");

/**
 * @param {string} root
 * @returns {Place[]} the root package's first; no generated files
 */
function places(root) {
  const packages = ["package.json", "package-lock.json", ...workspaces(root).map((name) => `${name}/package.json`)];
  const examples = readdirSync(join(root, "examples"), { recursive: true })
    .map((name) => `examples/${String(name)}`)
    .filter((file) => file.endsWith(".yaml") && read(root, file).match(IMAGE_TAG))
    .sort();
  const poms = globSync(POMS, { cwd: root })
    .filter((file) => read(root, file).match(IN_POM))
    .sort();
  return [
    ...packages.map((file) => /** @type {const} */ ([file, IN_PACKAGE])),
    ["common/src/version.ts", /(?<=const VERSION = ")[^"]+/g],
    ["clients/go/client.go", /(?<=const version = ")[^"]+/g],
    ["clients/python/src/rheakv/_version.py", /(?<=__version__ = ")[^"]+/g],
    ["clients/java/client/src/main/java/io/rheakv/client/RheaClient.java", /(?<=String VERSION = ")[^"]+/g],
    ...poms.map((file) => /** @type {const} */ ([file, IN_POM])),
    ["charts/rhea/Chart.yaml", /(?<=^(?:version|appVersion): "?)[^"\s]+/gm],
    ["examples/kubernetes/full.yaml", /(?<=^ {2}version: )\S+/gm],
    ...examples.map((file) => /** @type {const} */ ([file, IMAGE_TAG])),
  ];
}

/**
 * @param {string} root
 * @returns {Declaration[]} the root package's first
 */
export function declaredVersions(root) {
  /** @type {Place[]} */
  const all = [...places(root), ["charts/rhea-operator.yaml", IMAGE_TAG]];
  return [
    ...all.flatMap(([place, pattern]) =>
      [...new Set(read(root, place).match(pattern) ?? [undefined])].map((version) => ({ place, version })),
    ),
    { place: "CHANGELOG.md (its first section)", version: /^## (\S+)/m.exec(read(root, "CHANGELOG.md"))?.[1] },
  ];
}

/**
 * Writes the version to every place but the changelog and the generated manifest.
 *
 * @param {string} root
 * @param {string} version
 */
export function writeVersion(root, version) {
  for (const [file, pattern] of places(root))
    writeFileSync(join(root, file), read(root, file).replace(pattern, version));
}

/**
 * @param {readonly Declaration[]} declarations
 * @returns {string} the version that all of them declare
 * @throws {Error} naming each place that differs from the first
 */
export function commonVersion([first, ...others]) {
  if (first?.version === undefined) throw new Error("package.json has no version");
  const mismatches = others
    .filter(({ version }) => version !== first.version)
    .map(({ place, version }) => `\n  ${place} has ${version ?? "none"}`);
  if (mismatches.length > 0) throw new Error(`${first.place} has version ${first.version}, but${mismatches.join("")}`);
  return first.version;
}
