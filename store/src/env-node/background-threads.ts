/** Lowers the CPU priority of LevelDB's compactions, as RocksDB can. On few cores they otherwise delay every call, because all replicas compact at about the same time. */
import { readdir } from "node:fs/promises";
import { constants, getPriority, setPriority } from "node:os";

/** About a fifth of a normal thread's share. With much less, compactions would fall behind on a busy machine and stall writes. */
const NICE_INCREMENT = 7;

const listThreads = (): Promise<string[]> => readdir("/proc/self/task").catch(() => []);

/**
 * Call this before opening the engine. The returned function lowers the priority of the threads that have started since: LevelDB's, which starts with
 * the first compaction, and the password hasher's. libuv's threads, which run fsync, exist by now. It has no effect outside Linux.
 */
export async function watchBackgroundThreads(): Promise<() => Promise<void>> {
  const known = new Set(await listThreads());
  return async () => {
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
}
