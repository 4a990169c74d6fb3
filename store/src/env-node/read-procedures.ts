/** Loads the modules that a configuration names. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { RheaError, decodeText } from "@rhea/common";
import { readUserFile } from "@rhea/common/env-node";
import type { Procedure } from "../base/api.js";
import { compileProcedures } from "../procedures/compile.js";

/** `paths`: files, or folders whose `.mjs` and `.js` files count. Throws INVALID_CONFIG. */
export function readProcedures(paths: readonly string[]): Procedure[] {
  return compileProcedures(paths.flatMap(filesAt).map((file) => ({ file, text: readModule(file) })));
}

/** Keeps a UTF-8 byte order mark: it is part of the module's digest, on which stores of all releases must agree. */
function readModule(file: string): string {
  const bytes = readUserFile(file);
  const mark = bytes.toString("utf8", 0, 3) === "\ufeff" ? "\ufeff" : "";
  return mark + decodeText(bytes, file);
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
