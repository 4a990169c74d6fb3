/** Checks on a local cluster's data directory before the operator starts on it. */
import { accessSync, constants, existsSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { RheaError } from "@rhea/common";
import type { Layout } from "./layout.js";
import { hasMembers } from "./own-files.js";

/** Throws if there is data but no state file: the operator would reuse names and orphan the existing stores. */
export function refuseLostState(layout: Layout): void {
  const { root, stateFile } = layout;
  const left = [layout.pdDir(""), layout.storeDir("")].filter(hasMembers).map((path) => basename(path));
  if (left.length === 0) return;
  throw new RheaError(
    "CORRUPTION",
    `${stateFile} is missing, but ${root} has ${left.join(" and ")} of a cluster: restore that file, an older copy will do; ` +
      "or start over in another --data-dir, where rheactl offline data export (docs/operating/recovery.md) can bring what its stores hold",
    { details: { file: stateFile } },
  );
}

/** For `--moved` and `--copied`: throws unless the directory holds a cluster. */
export function requireCluster(layout: Layout): void {
  const { root, stateFile } = layout;
  if (existsSync(stateFile)) return;
  refuseLostState(layout);
  throw new RheaError("NOT_FOUND", `${root} has no cluster: --data-dir names the directory that was moved or copied`);
}

/** Throws unless the path is, or can become, a writable directory. Creates nothing. */
export function requireUsablePath({ root }: Layout): void {
  const refuse = (why: string): never => {
    throw new RheaError("INVALID_ARGUMENT", `${root} cannot be a data directory: ${why}`);
  };
  let nearest = root;
  while (!existsSync(nearest)) nearest = dirname(nearest);
  if (!statSync(nearest).isDirectory()) refuse(`${nearest} is a file`);
  try {
    accessSync(nearest, constants.W_OK);
  } catch (error) {
    refuse(RheaError.from(error).message);
  }
}
