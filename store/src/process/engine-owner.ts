/**
 * Marks the engine's directory with its store's UUID. Similar clusters have the same ids, so a swapped directory would
 * otherwise go unnoticed. The file's content is compared exactly, so changing its form would stop every existing store
 * with DISK_LOST.
 */
import { readWholeFile, replaceFile, lostStore, type Disk } from "@rhea/common";

const FILE = "OWNER";

/**
 * Throws DISK_LOST if `directory` is marked as another store's. An unmarked directory, as earlier versions left it,
 * gets this store's mark. So does a new store's directory, which was found to hold no region.
 */
export async function claimEngine(disk: Disk, directory: string, uuid: string, isNew: boolean): Promise<void> {
  const file = `${directory}/${FILE}`;
  if (isNew || (await disk.stat(file)) === undefined) return replaceFile(disk, directory, FILE, Buffer.from(uuid));
  if ((await readWholeFile(disk, file)).toString() === uuid) return;
  const advice = "restore this store's own directory, or replace the store under a new name";
  throw lostStore("DISK_LOST", `${directory} belongs to another store`, { advice, details: { file } });
}
