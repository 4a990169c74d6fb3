/** Paths and files that a user names in a flag, an environment variable or a configuration file. */
import { existsSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve, sep } from "node:path";
import { RheaError } from "../errors.js";
import { decodeText } from "../input/text.js";

/**
 * Replaces the `~` of `~` and `~/path` with the home directory; a shell does not do so in a file or in `--flag=~/path`.
 * A path that exists as written, under a directory named `~` in `cwd`, is kept: earlier releases stored data there.
 */
export function expandHome(path: string, cwd = "."): string {
  const isInHome = path === "~" || path.startsWith("~/") || path.startsWith(`~${sep}`);
  return isInHome && !existsSync(resolve(cwd, path)) ? join(homedir(), path.slice(1)) : path;
}

/** Reads a file whose path may start with `~`. Throws INVALID_CONFIG. */
export function readUserFile(path: string): Buffer {
  try {
    return readFileSync(expandHome(path));
  } catch (cause) {
    const message = `${path} cannot be read: ${RheaError.from(cause).message}`;
    throw new RheaError("INVALID_CONFIG", message, { cause });
  }
}

/** {@link readUserFile}, then {@link decodeText}. Throws INVALID_CONFIG. */
export function readTextFile(path: string): string {
  return decodeText(readUserFile(path), path);
}
