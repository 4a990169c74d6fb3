/** Finds and imports the files that `plugins` names. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Logger } from "@rhea/common";
import { makePlugins, type Plugins } from "../plugins/index.js";

/**
 * Loads the plugins. A folder expands to its `.mjs` files, and a folder without any is an error. Throws INVALID_CONFIG.
 */
export function loadPlugins(paths: readonly string[], logger: Logger): Promise<Plugins> {
  const files = paths.flatMap((path) => {
    const names = isFolder(path) ? readdirSync(path).filter((name) => name.endsWith(".mjs")) : [];
    return names.length === 0 ? [path] : names.sort().map((name) => join(path, name));
  });
  return makePlugins(files, (file) => import(pathToFileURL(file).href), logger);
}

function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false; // the import says what is wrong with it
  }
}
