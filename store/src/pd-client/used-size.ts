/** Measures a store's disk usage with throttled background scans of its data directory. */
import type { Clock, Disk } from "@rhea/common";
import type { StoreEngineCore } from "../engine/store-engine.js";

/** Delay after a scan, per file. Ten GiB are scanned every two minutes, and a small store at every call. */
const DELAY_MS_PER_FILE = 20;
/** Stops symlink cycles. A store's own directories are never this deep. */
const MAX_DEPTH = 6;

/**
 * Makes the function that says how many bytes the data directory and the log have. It never waits for the disk, as a
 * heartbeat must not: it gives what the last scan found, and begins the next.
 */
export function watchUsedSize(
  { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  engine: Pick<StoreEngineCore, "logStats">,
  dataDirectory: string,
): () => number {
  let dataBytes = 0;
  let dueMs = -Infinity;
  const scan = async (): Promise<void> => {
    dueMs = Infinity;
    const found = { bytes: 0, names: 0 };
    await addFiles(disk, dataDirectory, MAX_DEPTH, found);
    dataBytes = found.bytes;
    dueMs = clock.monotonicMs() + DELAY_MS_PER_FILE * found.names;
  };
  void scan();
  return () => {
    if (clock.monotonicMs() >= dueMs) void scan();
    return dataBytes + engine.logStats().fileBytes;
  };
}

/**
 * Makes one disk call at a time, to leave the thread pool to the raft log. Unreadable entries, such as a file just
 * deleted or `lost+found`, count as 0.
 */
async function addFiles(disk: Disk, directory: string, depth: number, found: { bytes: number; names: number }) {
  for (const name of await disk.list(directory).catch(() => [])) {
    if (/^LOG(\.old)?$/.test(name)) continue; // LevelDB's info logs are small, but sparse
    found.names++;
    const stat = await disk.stat(`${directory}/${name}`).catch(() => undefined);
    if (stat?.kind === "file") found.bytes += stat.size;
    else if (stat?.kind === "directory" && depth > 1) await addFiles(disk, `${directory}/${name}`, depth - 1, found);
  }
}
