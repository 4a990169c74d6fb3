/**
 * Stores a group's initial members, from which its log is replayed until there is a snapshot. The file is written once,
 * before the group's first log record, and overrides the options of later starts.
 */
import { readWholeFile, replaceFile, RheaError, type Disk } from "@rhea/common";
import { encodeChecksummedJson, decodeChecksummedJson } from "../../identity/checksummed-json.js";
import type { PeerInfo } from "../../node/api.js";

const VERSION = 1;

function nameOf(groupId: number): string {
  return `group-${groupId}.json`;
}

/** Returns a group's first members, or undefined if it did not begin here. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export async function readFirstMembers(
  disk: Disk,
  directory: string,
  groupId: number,
): Promise<readonly PeerInfo[] | undefined> {
  const path = `${directory}/${nameOf(groupId)}`;
  if ((await disk.stat(path)) === undefined) return undefined;
  const content = decodeChecksummedJson(path, await readWholeFile(disk, path), VERSION);
  if (content !== undefined) return (content as { peers: readonly PeerInfo[] }).peers;
  const advice = "remove its peer from the group and start with an empty directory and `join`";
  throw new RheaError("CORRUPTION", `${path}: the group's first members are damaged: ${advice}`, {
    details: { file: path },
  });
}

/** Writes a group's first members, durably. */
export async function writeFirstMembers(
  disk: Disk,
  directory: string,
  groupId: number,
  peers: readonly PeerInfo[],
): Promise<void> {
  await replaceFile(disk, directory, nameOf(groupId), encodeChecksummedJson({ version: VERSION, peers }));
}

/** Forgets a group whose peer was removed. */
export async function removeFirstMembers(disk: Disk, directory: string, groupId: number): Promise<void> {
  await disk.remove(`${directory}/${nameOf(groupId)}`);
  await disk.syncDir(directory);
}
