/** Implements `Disk` with node:fs. */
import { constants, readSync, statSync, writeSync } from "node:fs";
import { mkdir, open, readdir, rename, rm, stat, statfs, type FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import type { Disk, DiskFile } from "../env.js";
import { systemErrorCode } from "../thrown.js";
import { freeGradually } from "./free-gradually.js";

function isAbsent(error: unknown): boolean {
  return systemErrorCode(error) === "ENOENT";
}

/**
 * Small writes are synchronous, because reaching the page cache is ten times faster than dispatching to the thread
 * pool. After a slow one, all writes use the pool for a while, so that a slow disk cannot keep blocking the event loop.
 * That period is proportional, because most slow writes were only preempted.
 */
const DIRECT = { bytes: 256 << 10, slowMs: 2, pauseRatio: 20, maxPauseMs: 1_000 } as const;
/** The monotonic time at which synchronous writes resume, for all files of the process. */
let directFromMs = 0;

class NodeFile implements DiskFile {
  readonly #handle: FileHandle;
  #isClosed = false;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  async read(offset: number, length: number): Promise<Buffer> {
    const buffer = Buffer.allocUnsafe(length);
    let filled = 0;
    while (filled < length) {
      const { bytesRead } = await this.#handle.read(buffer, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return buffer.subarray(0, filled);
  }

  readSync(offset: number, length: number): Buffer {
    const buffer = Buffer.allocUnsafe(length);
    let filled = 0;
    while (filled < length) {
      const bytesRead = readSync(this.#handle.fd, buffer, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return buffer.subarray(0, filled);
  }

  async write(offset: number, chunks: readonly Uint8Array[]): Promise<void> {
    let at = offset;
    let rest = chunks.filter((chunk) => chunk.length > 0);
    while (rest.length > 0) {
      const bytesWritten =
        this.#writeDirectly(rest, at) ?? (await this.#handle.writev(rest.slice(0, 1024), at)).bytesWritten;
      if (bytesWritten === 0) throw new Error(`write of ${String(at)} made no progress`);
      at += bytesWritten;
      rest = dropBytes(rest, bytesWritten);
    }
  }

  /** Returns the bytes written, or undefined if the write must use the thread pool. */
  #writeDirectly(chunks: readonly Uint8Array[], offset: number): number | undefined {
    const [only] = chunks;
    const beganMs = performance.now();
    if (only === undefined || chunks.length > 1 || only.length > DIRECT.bytes || beganMs < directFromMs)
      return undefined;
    const written = writeSync(this.#handle.fd, only, 0, only.length, offset);
    const endedMs = performance.now();
    if (endedMs - beganMs > DIRECT.slowMs)
      directFromMs = endedMs + Math.min(DIRECT.maxPauseMs, DIRECT.pauseRatio * (endedMs - beganMs));
    return written;
  }

  async datasync(): Promise<void> {
    await this.#handle.datasync();
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  async truncate(length: number): Promise<void> {
    await this.#handle.truncate(length);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#handle.close();
  }
}

/** What is left of `chunks` after their first `count` bytes. */
function dropBytes(chunks: readonly Uint8Array[], count: number): Uint8Array[] {
  let left = count;
  const rest: Uint8Array[] = [];
  for (const chunk of chunks) {
    if (left >= chunk.length) left -= chunk.length;
    else {
      rest.push(left === 0 ? chunk : chunk.subarray(left));
      left = 0;
    }
  }
  return rest;
}

/** Like `mkdir -p`. Node's recursive option loops forever where directories cannot be created, as in /proc. */
async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path);
  } catch (error) {
    const parent = dirname(path);
    if (isAbsent(error) && parent !== path) {
      // If the parent exists, it was created concurrently or allows no children. One more attempt tells which.
      if (!(await exists(parent))) await makeDirectory(parent);
      await mkdir(path).catch(ignoreDirectory(path));
    } else await ignoreDirectory(path)(error);
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (isAbsent(error)) return false;
    throw error;
  }
}

/** Rethrows unless the directory already exists. */
function ignoreDirectory(path: string): (error: unknown) => Promise<void> {
  return async (error) => {
    const alreadyExists = systemErrorCode(error) === "EEXIST";
    if (!alreadyExists || !(await stat(path)).isDirectory()) throw error;
  };
}

let hasStatx: boolean | undefined;

/**
 * Without `statx`, Node reports ctime as the birth time. /proc has no birth times, which reveals that fallback. Raft
 * would take a changing birth time for a copied disk.
 */
function hasBirthTimes(): boolean {
  return (hasStatx ??= statSync("/proc/self", { throwIfNoEntry: false })?.birthtimeMs === 0);
}

/** The machine's file system. */
export const nodeDisk: Disk = {
  async open(path, options) {
    const flags =
      constants.O_RDWR | (options.create ? constants.O_CREAT : 0) | (options.exclusive === true ? constants.O_EXCL : 0);
    return new NodeFile(await open(path, flags, 0o644));
  },
  async stat(path) {
    try {
      const found = await stat(path);
      return {
        kind: found.isFile() ? "file" : found.isDirectory() ? "directory" : "other",
        size: found.size,
        inode: found.ino,
        changedMs: found.ctimeMs,
        ...(found.birthtimeMs > 0 && hasBirthTimes() && { bornMs: found.birthtimeMs }),
      };
    } catch (error) {
      if (isAbsent(error)) return undefined;
      throw error;
    }
  },
  async list(path) {
    return (await readdir(path)).sort();
  },
  mkdir: makeDirectory,
  rename,
  async remove(path, options) {
    // Only latency depends on opening and truncating, so their errors are ignored.
    const file = options?.gradually === true ? await open(path, "r+").catch(() => undefined) : undefined;
    try {
      await rm(path, { force: true });
      if (file === undefined) return;
      // A crash must not bring back the name of a truncated file.
      await nodeDisk.syncDir(dirname(path));
      await freeGradually(file).catch(() => undefined);
    } finally {
      await file?.close();
    }
  },
  async removeTree(path) {
    await rm(path, { recursive: true, force: true });
  },
  async syncDir(path) {
    const handle = await open(path, "r");
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
  },
  async space(path) {
    const { bavail, blocks, bsize } = await statfs(path);
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  },
};
