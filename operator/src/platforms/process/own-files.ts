/** Tells the files that Rhea makes in a data directory from its user's, which may lie beside them. */
import { readFileSync, readdirSync, rmSync, rmdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import type { Layout } from "./layout.js";

/** Begins the cluster file that Rhea writes. */
export const SPEC_HEADER =
  "# The cluster of this data directory. While rhea runs, changes apply on save: try stores.replicas 5.\n";

const JOB = String.raw`(backup|restore)(\..+)?`;
const memberOf = (clusterName: string): string => String.raw`${RegExp.escape(clusterName)}-((pd|store)-\d+|gateway)`;
const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

function matching(directory: string, pattern: string): string[] {
  const whole = new RegExp(`^(${pattern})$`);
  const names = isDirectory(directory) ? readdirSync(directory) : [];
  return names.filter((name) => whole.test(name)).map((name) => join(directory, name));
}

/** Whether the folder has the data of any cluster's stores or PD members. */
export const hasMembers = (folder: string): boolean => matching(folder, String.raw`.+-(pd|store)-\d+`).length > 0;

/** The current output of the cluster's processes and jobs. */
export function ownLogs({ logsDir }: Layout, clusterName: string): string[] {
  return matching(logsDir, String.raw`(${memberOf(clusterName)}|${JOB})\.log`);
}

/** What is named after the cluster's processes. */
function memberPaths(layout: Layout, clusterName: string): string[] {
  const member = memberOf(clusterName);
  return [
    ...matching(layout.storeDir(""), member),
    ...matching(layout.pdDir(""), member),
    ...matching(layout.logsDir, String.raw`${member}\.(log|audit\.jsonl)(\.1)?`),
    ...matching(join(layout.operatorDir, "config"), String.raw`${member}\.yaml`),
  ];
}

/** What has a name that a user's file could have too. A cluster makes these only once it has a state file. */
function commonPaths(layout: Layout): string[] {
  return [
    ...matching(layout.logsDir, String.raw`${JOB}\.log(\.1)?`),
    ...matching(join(layout.operatorDir, "jobs"), JOB),
    ...matching(layout.operatorDir, String.raw`cluster\.key|report\.json(\.new)?`),
    ...matching(layout.root, String.raw`cluster\.json(\.new)?`),
  ];
}

/** For a first start. Throws INVALID_ARGUMENT if the cluster would overwrite, and later delete, somebody's file. */
export function refuseTakenPaths(layout: Layout): void {
  const [taken] = commonPaths(layout);
  if (taken === undefined) return;
  const why = `a cluster needs the name ${taken}: move that away, or choose another --data-dir`;
  throw new RheaError("INVALID_ARGUMENT", `${layout.root} cannot be a data directory: ${why}`);
}

/** Deletes a stopped cluster, and the folders that this empties. Returns whether other files are left. */
export function deleteOwnFiles(layout: Layout, clusterName: string): boolean {
  const { root, operatorDir } = layout;
  const paths = [
    ...memberPaths(layout, clusterName),
    ...commonPaths(layout),
    ...matching(root, String.raw`rheacluster\.yaml`).filter((file) =>
      readFileSync(file, "utf8").startsWith(SPEC_HEADER),
    ),
    // Last, so that an interrupted deletion can be repeated.
    ...matching(operatorDir, String.raw`lock(\.stale)?(\.\d+)?|state\.json(\.tmp)?`),
  ];
  for (const path of paths) rmSync(path, { recursive: true, force: true });
  const inOperatorDir = ["config", "jobs"].map((name) => join(operatorDir, name));
  for (const folder of [layout.storeDir(""), layout.pdDir(""), layout.logsDir, ...inOperatorDir, operatorDir])
    removeIfEmpty(folder);
  removeIfEmpty(root);
  return isDirectory(root) && readdirSync(root).length > 0;
}

function removeIfEmpty(folder: string): void {
  try {
    rmdirSync(folder);
  } catch (error) {
    // The last two are a symbolic link and a mount point, which Rhea has not made.
    if (!["ENOENT", "ENOTEMPTY", "ENOTDIR", "EBUSY"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}
