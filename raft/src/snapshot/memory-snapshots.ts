import type { SnapshotStorage } from "./api.js";
import { fileSnapshotStorage } from "./file-snapshots.js";
import { memoryDisk } from "./memory-disk.js";

/**
 * Keeps a group's snapshots in memory, for tests and for groups that are recreated at every start. They are lost when
 * the process ends, so a peer whose log is on disk and was truncated cannot restart. The directories do not exist in
 * the file system: state machines must use their writer or {@link SnapshotStorage.disk}.
 */
export function memorySnapshotStorage(): SnapshotStorage {
  return fileSnapshotStorage({ disk: memoryDisk(), directory: "snapshots" });
}
