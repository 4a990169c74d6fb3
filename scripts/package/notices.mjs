import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;
const LEGAL_FILE = /^(?:licen[cs]e|notice|copying|copyright)/i;

/**
 * Collects the licences of the third-party packages whose code is in a bundle.
 *
 * @param {readonly string[]} inputs the files that went into the bundle, by path from the root
 * @returns {string}
 */
export function noticesOf(inputs) {
  const folders = new Set(inputs.flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []));
  return [...folders]
    .sort()
    .map(noticeOf)
    .join(`\n${"-".repeat(80)}\n`);
}

/** @param {string} folder */
function noticeOf(folder) {
  const read = (/** @type {string} */ file) => readFileSync(join(ROOT, folder, file), "utf8");
  const { name, version, license } = JSON.parse(read("package.json"));
  const files = readdirSync(join(ROOT, folder)).filter((file) => LEGAL_FILE.test(file));
  return [`${name} ${version} (${license})`, ...files.map(read)].join("\n\n");
}
