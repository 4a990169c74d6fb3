/**
 * The injected environment: clock, timers, randomness and disk. `env-node/` has the real implementations, and testkit
 * the simulated ones. Other code must not use the platform directly, so that simulations stay deterministic.
 */
import type { Logger } from "./logger.js";
import type { Net } from "./net.js";

/** All external dependencies of a process. Components `Pick` what they need. */
export interface Environment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly disk: Disk;
  readonly net: Net;
  readonly logger: Logger;
}

export interface Clock {
  /**
   * Returns milliseconds (fractional) since an arbitrary start; never goes back, keeps counting through wall-clock
   * jumps.
   */
  monotonicMs(): number;
  /** Returns Unix time in milliseconds; may jump in both directions. Never used for scheduling. */
  wallMs(): number;
  /** The CPU time of all threads, and the count of involuntary context switches. Only real clocks have it. */
  usage?(): { readonly cpuMs: number; readonly preemptions: number };
}

/** A pending timer. */
export interface TimerHandle {
  /** Does nothing if the timer has fired. */
  cancel(): void;
}

/** Runs callbacks later. Code that runs in simulations must do all its waiting through this. */
export interface Scheduler {
  /**
   * Calls `run` once after `delayMs` (>= 0). A pending timer does not keep the process alive, except with the client's
   * default scheduler.
   */
  setTimer(delayMs: number, run: () => void): TimerHandle;
  /** Like `setImmediate`: calls `run` after the I/O callbacks of the current event-loop iteration, before any timer. */
  nextTurn(run: () => void): void;
}

/** Resolves after `delayMs`, or as soon as `signal` is aborted. */
export function sleep(scheduler: Scheduler, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (signal === undefined) return new Promise((resolve) => scheduler.setTimer(delayMs, resolve));
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = scheduler.setTimer(Math.max(0, delayMs), end);
    signal.addEventListener("abort", end);
  });
}

export interface Rng {
  /** Returns a whole number in [0, bound). `bound` >= 1. */
  int(bound: number): number;
  /** Returns `length` random bytes. */
  bytes(length: number): Buffer;
}

/** An open file. All offsets and lengths are bytes. */
export interface DiskFile {
  /** Reads up to `length` bytes from `offset`; shorter only at the end of the file. */
  read(offset: number, length: number): Promise<Buffer>;
  /** Like {@link DiskFile.read}, blocking: for small, rare reads of entries that left the cache. */
  readSync(offset: number, length: number): Buffer;
  /**
   * Writes all chunks one after the other from `offset` (one `writev`). Not durable before {@link DiskFile.datasync}.
   */
  write(offset: number, chunks: readonly Uint8Array[]): Promise<void>;
  /**
   * Makes all finished writes of this file durable (`fdatasync`). Durability of the name needs {@link Disk.syncDir}.
   */
  datasync(): Promise<void>;
  /** Returns the file's present size. */
  size(): Promise<number>;
  /** Truncates or zero-extends the file to `length`. */
  truncate(length: number): Promise<void>;
  /** Closes the file; idempotent. */
  close(): Promise<void>;
}

/** The result of {@link Disk.stat}. */
export interface DiskStat {
  readonly kind: "file" | "directory" | "other";
  /** Bytes. */
  readonly size: number;
  /** Identifies the file on its device: changes when a path is replaced by another file. */
  readonly inode: number;
  /**
   * Birth time in Unix ms, which differs for a copy. Absent if the file system has none. Raft records it to detect a
   * copied disk, so it must survive writes and renames.
   */
  readonly bornMs?: number;
  /** ctime in Unix ms. Absent if the file system has none. */
  readonly changedMs?: number;
}

/** A file system at the level the log, snapshots and identity need. Paths are absolute or relative to the process. */
export interface Disk {
  /** Opens a file for reading and writing. `create`: make it if absent; `exclusive`: fail if present. */
  open(path: string, options: { create: boolean; exclusive?: boolean }): Promise<DiskFile>;
  /** Returns undefined where nothing is at `path`. */
  stat(path: string): Promise<DiskStat | undefined>;
  /** Names in a directory, sorted. Throws where it is absent. */
  list(path: string): Promise<string[]>;
  /** Makes a directory and its parents; fine if present. */
  mkdir(path: string): Promise<void>;
  /** Renames atomically, replacing a file at `to`. Durable after {@link Disk.syncDir} of both parents. */
  rename(from: string, to: string): Promise<void>;
  /**
   * Removes a file; fine if absent. `gradually` is a hint to free its space in steps, so that other files' syncs do not
   * stall.
   */
  remove(path: string, options?: { readonly gradually: boolean }): Promise<void>;
  /** Removes a directory tree; fine if absent. */
  removeTree(path: string): Promise<void>;
  /** Makes the names in a directory durable. */
  syncDir(path: string): Promise<void>;
  /** Bytes free and in total on the volume that holds `path`. */
  space(path: string): Promise<{ freeBytes: number; totalBytes: number }>;
}

/** Reads a whole file. Throws where it is absent. */
export async function readWholeFile(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.open(path, { create: false });
  try {
    return await file.read(0, await file.size());
  } finally {
    await file.close();
  }
}

/**
 * Replaces a file durably: temporary file, fsync, rename, fsync of the directory. After a crash the path holds the old
 * or the new content, never a mix. `content` may be a function of the new file's `stat`. Calls for one path must not
 * overlap, because they share the temporary file.
 */
export async function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  content: Uint8Array | ((file: DiskStat | undefined) => Uint8Array),
): Promise<void> {
  const temporary = `${directory}/${name}.tmp`;
  await disk.remove(temporary);
  const file = await disk.open(temporary, { create: true, exclusive: true });
  try {
    await file.write(0, [typeof content === "function" ? content(await disk.stat(temporary)) : content]);
    await file.datasync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, `${directory}/${name}`);
  await disk.syncDir(directory);
}
