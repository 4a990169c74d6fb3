/** The release from which this one upgrades. */
import { spawnSync } from "node:child_process";
import { inClone } from "./page.js";

/** The last release of the feature level before. */
const PREVIOUS_RELEASE = "843e9e1df";

/** Its commit; undefined where the history does not reach back so far. */
export function previousRelease(): string | undefined {
  return spawnSync("git", ["-C", inClone("."), "cat-file", "-e", PREVIOUS_RELEASE]).status === 0
    ? PREVIOUS_RELEASE
    : undefined;
}
