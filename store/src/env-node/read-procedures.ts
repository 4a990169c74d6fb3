/** Loads the modules that a configuration names. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import { readConfigFile } from "@rhea/common/env-node";
import { compileProcedures, type Procedure } from "../procedures/compile.js";

/** `paths`: files, or folders whose `.mjs` and `.js` files count. Throws INVALID_CONFIG. */
export function readProcedures(paths: readonly string[]): Procedure[] {
  return compileProcedures(paths.flatMap(filesAt).map((file) => ({ file, text: readConfigFile(file) })));
}

function filesAt(path: string): string[] {
  try {
    if (!statSync(path).isDirectory()) return [path];
    const names = readdirSync(path).filter((name) => /^[^.].*\.m?js$/.test(name));
    return names.sort().map((name) => join(path, name));
  } catch (cause) {
    const { message } = RheaError.from(cause);
    throw new RheaError("INVALID_CONFIG", `procedures: ${path} cannot be read: ${message}`, { cause });
  }
}
