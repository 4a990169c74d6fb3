/** Measures the directory of a running store. */
import { readdirSync, statSync, type Dirent } from "node:fs";
import { join } from "node:path";

export interface DiskUsage {
  readonly bytes: number;
  /** By the relative path of the folder that directly holds the files. */
  readonly byFolder: ReadonlyMap<string, number>;
}

export function diskUsage(root: string): DiskUsage {
  const byFolder = new Map<string, number>();
  let bytes = 0;
  const folders = ["."];
  for (const folder of folders) {
    for (const entry of entriesOf(join(root, folder))) {
      if (entry.isDirectory()) {
        folders.push(join(folder, entry.name));
        continue;
      }
      const size = statSync(join(root, folder, entry.name), { throwIfNoEntry: false })?.size ?? 0;
      byFolder.set(folder, (byFolder.get(folder) ?? 0) + size);
      bytes += size;
    }
  }
  return { bytes, byFolder };
}

function entriesOf(folder: string): Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}
