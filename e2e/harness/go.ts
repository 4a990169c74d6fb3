import { spawnSync } from "node:child_process";

/** Whether a Go toolchain is on the PATH. */
export function hasGo(): boolean {
  return spawnSync("go", ["version"]).error === undefined;
}
