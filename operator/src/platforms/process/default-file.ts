/** Chooses the cluster file when the user names none. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { stringify } from "yaml";
import { API_VERSION, type RheaCluster } from "../../api/index.js";
import { refuseLostState, requireCluster, requireUsablePath } from "./data-dir.js";
import { layoutOf } from "./layout.js";
import type { LocalClusterOptions } from "./local-options.js";
import { SPEC_HEADER } from "./own-files.js";
import { readState } from "./state-file.js";

const BUILT_IN: RheaCluster = {
  metadata: { name: "demo" },
  spec: { pd: { replicas: 1 }, stores: { replicas: 3 }, regions: { replicas: 3 } },
};

/** The cluster file that was last named for a data directory. */
export function namedFileOf(dataDir: string, commands?: LocalClusterOptions["commands"]): string | undefined {
  const layout = layoutOf(dataDir, commands);
  requireUsablePath(layout);
  return readState(layout)?.namedFile;
}

/**
 * Returns the file last named for the data directory, else the directory's own file, else `fallback`. Without a
 * fallback it writes the directory's own file. An existing cluster keeps its spec there, because the built-in one could
 * scale it down.
 */
export function defaultClusterFile(
  { dataDir, commands, place }: Pick<LocalClusterOptions, "dataDir" | "commands" | "place">,
  fallback?: string,
): string {
  const layout = layoutOf(dataDir, commands);
  const found = namedFileOf(dataDir, commands) ?? (existsSync(layout.specFile) ? layout.specFile : fallback);
  if (found !== undefined) return found;
  // Write nothing to a directory that the start will refuse.
  if (place !== undefined) requireCluster(layout);
  const state = readState(layout);
  if (state === undefined) refuseLostState(layout);
  mkdirSync(layout.root, { recursive: true });
  const cluster = { apiVersion: API_VERSION, kind: "RheaCluster", ...(state?.accepted ?? BUILT_IN) };
  writeFileSync(layout.specFile, SPEC_HEADER + stringify(cluster), { flush: true });
  return layout.specFile;
}
