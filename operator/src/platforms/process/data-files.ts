/** Inspects the directories of a local cluster's processes, and writes its cluster.json. */
import { readFileSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import type { Layout } from "./layout.js";
import { localAddress } from "./ports.js";
import { pdAddresses } from "./process-config.js";
import type { OperatorState } from "./state-file.js";

/** An empty directory counts as missing. */
export function directoryState(path: string): "present" | "missing" {
  try {
    return readdirSync(path).length > 0 ? "present" : "missing";
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "ENOENT" || code === "ENOTDIR" ? "missing" : "present"; // unreadable does not mean lost
  }
}

/**
 * Whether a PD member has noted in its directory that it holds PD's metadata. The file's format is that of
 * pd/src/metadata/member-identity.ts.
 */
export function hasPdMetadata(path: string): boolean {
  try {
    return (JSON.parse(readFileSync(join(path, "identity.json"), "utf8")) as { isReady?: unknown }).isReady === true;
  } catch {
    return false; // not written yet, or damaged, which PD itself reports
  }
}

/**
 * Refuses to start a process that has served on an empty directory: it could vote twice.
 *
 * @throws {RheaError} DISK_LOST
 */
export function requireDirectory(name: string, path: string): void {
  if (directoryState(path) === "missing")
    throw new RheaError("DISK_LOST", `${name}: ${path} is gone; it is not started without it`);
}

/**
 * Atomically writes the addresses of PD and the stores for `rheactl`, which falls back to the stores while PD is down.
 * `dataDir` lets it refuse the file in a copied directory, whose addresses are the original's.
 */
export function writeClusterFile(layout: Layout, state: OperatorState): void {
  const stores = state.stores.filter(({ port }) => port !== 0).map(({ port }) => addressOf(port));
  const tempFile = `${layout.clusterFile}.new`;
  const { clusterId, name } = state;
  const content = { clusterId, pd: pdAddresses(state), stores, name, dataDir: layout.root };
  writeFileSync(tempFile, `${JSON.stringify(content)}\n`);
  renameSync(tempFile, layout.clusterFile);
}

/** Formats a process's address; `-` if it has no port yet. */
export function addressOf(port: number): string {
  return port === 0 ? "-" : localAddress(port);
}
