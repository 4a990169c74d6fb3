/** Programs that others wrote, in the folder `shared` beside the project. They are Go, and built where they are first used. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

export function sharedPath(path: string): string {
  return fileURLToPath(new URL(`../../../shared/${path}`, import.meta.url));
}

/** What this machine lacks to run the program at that path; undefined if nothing. */
export function missingFor(path: string): string | undefined {
  if (!existsSync(sharedPath(path))) return `../shared/${path}`;
  return spawnSync("go", ["version"]).error === undefined ? undefined : "Go";
}
