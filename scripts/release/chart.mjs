// The chart and the plain manifest of a release, which name the release's image repository. Neither needs Helm, whose
// archives carry timestamps and so differ between runs.
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { parseDocument } from "yaml";
import { tar } from "../../images/tar.mjs";

const CHART_FILE = /\.(?:yaml|json|tpl|txt|md)$/;

/**
 * Sets the image in values.yaml. The host goes into `image.registry`, so that users can still replace it with a mirror.
 *
 * @param {string} values
 * @param {string} repository
 */
function withRepository(values, repository) {
  const [, registry = "", path = repository] = /^(localhost|[^/]*[.:][^/]*)\/(.+)$/.exec(repository) ?? [];
  const document = parseDocument(values);
  document.setIn(["image", "registry"], registry);
  document.setIn(["image", "repository"], path);
  return document.toString({ lineWidth: 0 });
}

/**
 * @param {string} root
 * @param {string} repository the image's name without a tag
 * @returns {Promise<Buffer>} an archive for `helm install`
 */
export async function chartArchive(root, repository) {
  const folder = join(root, "charts", "rhea");
  /** @type {Map<string, import("../../images/tar.mjs").Entry>} */
  const entries = new Map();
  for (const path of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    if (!CHART_FILE.test(path)) continue;
    const text = readFileSync(join(folder, path), "utf8");
    const data = Buffer.from(path === "values.yaml" ? withRepository(text, repository) : text);
    entries.set(`rhea/${path}`, { type: "file", mode: 0o644, data });
  }
  return gzipSync(Buffer.concat((await tar(entries)).chunks));
}

/**
 * @param {string} root
 * @param {string} repository the image's name without a tag
 * @returns {string} charts/rhea-operator.yaml with that image, and without the comments that refer to the clone
 */
export function plainManifest(root, repository) {
  return readFileSync(join(root, "charts", "rhea-operator.yaml"), "utf8")
    .replace(/^#.*\n/gm, "")
    .replace(/(?<= image: |--default-image=)rhea(?=:)/g, () => repository);
}
