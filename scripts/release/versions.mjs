// Checks that every part of a release declares the same version.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { workspaces } from "../setup/workspaces.mjs";

/** @typedef {{ place: string, version: string | undefined }} Declaration */

/** @type {readonly (readonly [file: string, field: string, pattern: RegExp])[]} */
const OUTSIDE_PACKAGE_JSON = [
  ["charts/rhea/Chart.yaml", "version", /^version: "?([^"\s]+)/m],
  ["charts/rhea/Chart.yaml", "appVersion", /^appVersion: "?([^"\s]+)/m],
  ["charts/rhea-operator.yaml", "image", / image: rhea:(\S+)/],
  ["common/src/version.ts", "VERSION", /const VERSION = "(.*)"/],
];

/**
 * @param {string} root
 * @returns {Declaration[]} the root package's first
 */
export function declaredVersions(root) {
  const read = (/** @type {string} */ file) => readFileSync(join(root, file), "utf8");
  const manifests = ["package.json", "package-lock.json", ...workspaces(root).map((name) => `${name}/package.json`)];
  return [
    ...manifests.map((place) => ({ place, version: JSON.parse(read(place)).version })),
    ...OUTSIDE_PACKAGE_JSON.map(([file, field, pattern]) => ({
      place: `${file} (${field})`,
      version: pattern.exec(read(file))?.[1],
    })),
  ];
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
