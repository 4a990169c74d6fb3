/** The bytes that a store's files take. */
import type { Clock, Disk } from "@rhea/common";
import type { StoreEngineCore } from "../engine/store-engine.js";

/** A walk is followed by so long a rest for each name that it met: a terabyte of tables is walked every few minutes, a small store at every look. */
const REST_MS_PER_NAME = 5;
/** Deeper than anything that a store makes: links may lead in a circle. */
const MAX_DEPTH = 6;

/**
 * Makes the function that says how many bytes the data directory and the log have. It never waits for the disk, as a heartbeat must not: it gives what
 * the last walk found, and begins the next.
 */
export function watchUsedSize(
  { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  engine: Pick<StoreEngineCore, "logStats">,
  dataDirectory: string,
): () => number {
  let dataBytes = 0;
  let dueMs = -Infinity;
  const walk = async (): Promise<void> => {
    dueMs = Infinity;
    const found = { bytes: 0, names: 0 };
    await addFiles(disk, dataDirectory, MAX_DEPTH, found);
    dataBytes = found.bytes;
    dueMs = clock.monotonicMs() + REST_MS_PER_NAME * found.names;
  };
  void walk();
  return () => {
    if (clock.monotonicMs() >= dueMs) void walk();
    return dataBytes + engine.logStats().fileBytes;
  };
}

/** One call at a time, so that it takes one thread from the log's. What cannot be read counts as nothing: it has just gone, or is `lost+found`. */
async function addFiles(disk: Disk, directory: string, depth: number, found: { bytes: number; names: number }) {
  for (const name of await disk.list(directory).catch(() => [])) {
    found.names++;
    const stat = await disk.stat(`${directory}/${name}`).catch(() => undefined);
    if (stat?.kind === "file") found.bytes += stat.size;
    else if (stat?.kind === "directory" && depth > 1) await addFiles(disk, `${directory}/${name}`, depth - 1, found);
  }
}
