import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";

/**
 * Identifies a build of the store or PD by the content of its bundle; undefined if the file is missing. The path and
 * the version number would not do: both can stay the same when a build is replaced. The id is compared with that in the
 * state file, so computing it differently restarts adopted processes.
 */
export function buildIdOf(program: string): string | undefined {
  if (!existsSync(program)) return undefined;
  return createHash("sha256").update(readFileSync(program)).digest("hex").slice(0, 12);
}
