/**
 * Caches store addresses in a file, so that a client can start while PD is down. It is rarely accessed, so synchronous
 * I/O is fine.
 */
import { createHash, randomUUID } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StoreCache } from "../environment.js";
import type { ConnectOptions } from "../options.js";

const MAX_BYTES = 64 << 10;
/** Files of clusters that are long gone must not pile up. */
const MAX_FILES = 100;
const OURS = /^stores-[0-9a-f]{32}\.json/;

/**
 * Uses one file per combination of `pd`, `stores` and `clusterId`. Nothing here throws: a client works without its
 * cache.
 */
export function fileCache(directory: string, { pd = [], stores = [], clusterId = 0 }: ConnectOptions): StoreCache {
  const named = JSON.stringify([[...pd].sort(), [...stores].sort(), clusterId]);
  const path = join(directory, `stores-${createHash("sha256").update(named).digest("hex").slice(0, 32)}.json`);
  return {
    read() {
      try {
        const file = lstatSync(path);
        // Without TLS, another user's file could lead the client to that user's process.
        const isOwn = file.uid === (process.geteuid?.() ?? file.uid);
        return file.isFile() && isOwn && file.size <= MAX_BYTES ? readFileSync(path, "utf8") : undefined;
      } catch {
        return undefined;
      }
    },
    write(text) {
      try {
        mkdirSync(directory, { recursive: true, mode: 0o700 });
        // Write and rename, because several processes may write at once. A file truncated by a crash reads as an empty
        // cache.
        const temporary = `${path}.${randomUUID()}`;
        writeFileSync(temporary, text, { mode: 0o600, flag: "wx" });
        renameSync(temporary, path);
        removeOldest(directory);
      } catch {
        // A full or read-only disk.
      }
    },
  };
}

function removeOldest(directory: string): void {
  const names = readdirSync(directory).filter((name) => OURS.test(name));
  if (names.length <= MAX_FILES) return;
  const files = names.map((name) => ({ name, writtenMs: lstatSync(join(directory, name)).mtimeMs }));
  files.sort((a, b) => b.writtenMs - a.writtenMs);
  for (const { name } of files.slice(MAX_FILES)) rmSync(join(directory, name), { force: true });
}
