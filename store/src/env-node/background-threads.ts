/**
 * Lowers the CPU priority of LevelDB's compactions, as RocksDB can. On few cores they otherwise delay every call,
 * because all replicas compact at about the same time.
 */
import { readdirSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { constants, getPriority, setPriority } from "node:os";

/**
 * About a fifth of a normal thread's share. With much less, compactions would fall behind on a busy machine and stall
 * writes.
 */
const NICE_INCREMENT = 7;

const THREADS = "/proc/self/task";
const listThreads = (): Promise<string[]> => readdir(THREADS).catch(() => []);

interface BackgroundThreads {
  /** Lowers the priority of the threads that have started meanwhile. LevelDB's starts with the first compaction. */
  readonly lowerNew: () => Promise<void>;
  /** Call it right after starting a thread that clients wait for, such as the password hasher. */
  readonly exemptNew: () => void;
}

/**
 * Call this before opening the engine. libuv's threads, which run fsync, exist by then. It has no effect outside Linux.
 */
export async function watchBackgroundThreads(): Promise<BackgroundThreads> {
  const known = new Set(await listThreads());
  const lowerNew = async (): Promise<void> => {
    for (const thread of known.size === 0 ? [] : await listThreads()) {
      if (known.has(thread)) continue;
      known.add(thread);
      try {
        setPriority(Number(thread), Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
      } catch {
        // The thread has ended, or a sandbox forbids the call. Only latency depends on it.
      }
    }
  };
  const exemptNew = (): void => {
    for (const thread of known.size === 0 ? [] : readdirSync(THREADS)) known.add(thread);
  };
  return { lowerNew, exemptNew };
}
