// Finds the licences of Node and its libraries, where conda's or Debian's package database knows them.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, readdirSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";

/**
 * Lists the packages of a conda environment; none if `prefix` is not one.
 *
 * @param {string} prefix
 * @returns {{ name: string, version: string, build: string, license: string, files: string[], licenceFolder?: string }[]}
 */
export function condaPackages(prefix) {
  const folder = join(prefix, "conda-meta");
  return (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => name.endsWith(".json"))
    .map((name) => {
      const record = JSON.parse(readFileSync(join(folder, name), "utf8"));
      const candidates = [join(prefix, "licenses", record.name), `${record.extracted_package_dir}/info/licenses`];
      return { ...record, licenceFolder: candidates.find(existsSync) };
    });
}

/**
 * @param {string} node the executable
 * @param {readonly string[]} libraries
 * @returns {Map<string, Buffer>} by path below `usr/share/doc`. The SBOM is derived from each `copyright` and
 *   `conda.json`.
 */
export function licencesOf(node, libraries) {
  /** @type {Map<string, Buffer>} */
  const found = new Map();
  const add = (/** @type {string} */ name, /** @type {string} */ source) => {
    if (statSync(source, { throwIfNoEntry: false })?.isFile()) found.set(name, readFileSync(source));
  };
  const prefix = dirname(dirname(realpathSync(node)));
  for (const path of ["LICENSE", "share/doc/nodejs/LICENSE"]) add("nodejs/LICENSE", join(prefix, path));

  const paths = libraries.flatMap((path) => [path, realpathSync(path)]);
  for (const { name, version, build, license, files, licenceFolder } of condaPackages(prefix)) {
    if (!files.some((file) => file === "bin/node" || paths.includes(join(prefix, file)))) continue;
    found.set(`${name}/conda.json`, Buffer.from(JSON.stringify({ name, version, build, license })));
    for (const file of files)
      if (file.startsWith("share/licenses/")) add(`${name}/${basename(file)}`, join(prefix, file));
    if (licenceFolder === undefined) continue;
    for (const file of readdirSync(licenceFolder, { recursive: true, encoding: "utf8" }))
      add(`${name}/${file}`, join(licenceFolder, file));
  }

  const { stdout } = spawnSync("dpkg-query", ["--search", ...paths], { encoding: "utf8" });
  for (const [, name] of (stdout ?? "").matchAll(/^([a-z0-9.+-]+)(?::[a-z0-9]+)?: /gm))
    add(`${name}/copyright`, `/usr/share/doc/${name}/copyright`);
  return found;
}
