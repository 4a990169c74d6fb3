// Reproducible tar archives for images, npm packages and the chart: sorted entries, zero timestamps and numeric owners.

/**
 * One entry. `mode` includes no type bits.
 *
 * @typedef {{ type: "file", mode: number, data: Buffer, owner?: number }
 *   | { type: "directory", mode: number, owner?: number }
 *   | { type: "link", target: string, owner?: number }} Entry
 */

/**
 * Makes an archive.
 *
 * @param {ReadonlyMap<string, Entry>} entries by path without a leading slash; the folders above an entry are added
 *   where they are missing
 * @returns {Promise<{ chunks: Buffer[], size: number }>}
 */
export async function tar(entries) {
  // Imported late, because the calling scripts install the dependencies on a fresh clone.
  const { pack } = await import("tar-stream");
  const archive = pack();
  for (const [name, entry] of [...withFolders(entries)].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const header = { name, mtime: new Date(0), uid: entry.owner ?? 0, gid: entry.owner ?? 0 };
    if (entry.type === "file") archive.entry({ ...header, type: "file", mode: entry.mode }, entry.data);
    else if (entry.type === "link") archive.entry({ ...header, type: "symlink", mode: 0o777, linkname: entry.target });
    else archive.entry({ ...header, name: `${name}/`, type: "directory", mode: entry.mode });
  }
  archive.finalize();
  /** @type {Buffer[]} */
  const chunks = [];
  for await (const chunk of archive) chunks.push(/** @type {Buffer} */ (chunk));
  return { chunks, size: chunks.reduce((sum, { length }) => sum + length, 0) };
}

/**
 * @param {ReadonlyMap<string, Entry>} entries
 * @returns {Map<string, Entry>}
 */
function withFolders(entries) {
  const all = new Map(entries);
  for (const name of entries.keys()) {
    for (let at = name.lastIndexOf("/"); at > 0; at = name.lastIndexOf("/", at - 1)) {
      const folder = name.slice(0, at);
      if (all.has(folder)) break;
      all.set(folder, { type: "directory", mode: 0o755 });
    }
  }
  return all;
}
