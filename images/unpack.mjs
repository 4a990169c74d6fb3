import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Writes the files of a layer into a folder, with their modes but not their owners.
 *
 * @param {ReadonlyMap<string, import("./tar.mjs").Entry>} entries
 * @param {string} root
 */
export function unpack(entries, root) {
  const umask = process.umask(0);
  try {
    for (const [name, entry] of entries) {
      const path = join(root, name);
      mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
      if (entry.type === "file") writeFileSync(path, entry.data, { mode: entry.mode });
      else if (entry.type === "link") symlinkSync(entry.target, path);
      else mkdirSync(path, { recursive: true, mode: entry.mode });
    }
  } finally {
    process.umask(umask);
  }
}
