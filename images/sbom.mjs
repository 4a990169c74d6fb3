// The image's software bill of materials (CycloneDX). It is derived from the layers, so it always matches them.
import { spawnSync } from "node:child_process";

const PACKAGE = /node_modules\/(?:@[^/]+\/)?[^/]+\/package\.json$/;
const CONDA_PACKAGE = /^usr\/share\/doc\/[^/]+\/conda\.json$/;
const DEBIAN_LICENCE = /^usr\/share\/doc\/([^/]+)\/copyright$/;

/**
 * @param {{ name: string, digest: string, created: string, nodeVersion: string }} image
 * @param {readonly { entries: ReadonlyMap<string, import("./tar.mjs").Entry> }[]} layers
 */
export function billOfMaterials({ name, digest, created, nodeVersion }, layers) {
  const found = layers.flatMap(({ entries }) =>
    [...entries].flatMap(([path, entry]) => (entry.type === "file" ? componentAt(path, entry.data) : [])),
  );
  const byUrl = new Map([component("generic", "node", nodeVersion), ...found].map((each) => [each.purl, each]));
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { timestamp: created, component: { type: "container", name, version: digest } },
    components: [...byUrl.values()].sort((a, b) => (a.purl < b.purl ? -1 : 1)),
  };
}

/**
 * @param {string} path
 * @param {Buffer} data
 */
function componentAt(path, data) {
  if (PACKAGE.test(path) || CONDA_PACKAGE.test(path)) {
    const { name, version, license } = JSON.parse(data.toString());
    return [
      {
        ...component(PACKAGE.test(path) ? "npm" : "conda", name, version),
        ...(typeof license === "string" ? { licenses: [{ expression: license }] } : {}),
      },
    ];
  }
  const name = DEBIAN_LICENCE.exec(path)?.[1];
  if (name === undefined) return [];
  const { stdout } = spawnSync("dpkg-query", ["--show", "--showformat=${Version}\n", name], { encoding: "utf8" });
  return [component("deb/debian", name, String(stdout.split("\n")[0]))];
}

/**
 * @param {string} origin
 * @param {string} name
 * @param {string} version
 */
function component(origin, name, version) {
  return {
    type: "library",
    name,
    version,
    purl: `pkg:${origin}/${name.replace("@", "%40")}@${encodeURIComponent(version)}`,
  };
}
