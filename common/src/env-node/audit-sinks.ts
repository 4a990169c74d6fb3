/** Where audit lines go. All writes run on the thread pool, so a stalled pipe or disk never stalls the event loop. */
import { appendFileSync, lstatSync, mkdirSync, write } from "node:fs";
import { open, rename, stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { RheaError } from "../errors.js";
import { backoffMs, retry } from "../retry.js";

export interface AuditSink {
  /** The most bytes for one `append`. */
  readonly batchBytes: number;
  /** Writes whole lines, one call at a time. Rejects if they are lost. */
  append(lines: Buffer): Promise<void>;
}

/** The free space that an audit file leaves, if it shares a volume with one of these directories. */
export interface DataReserve {
  readonly directories: readonly string[];
  readonly bytes: number;
}

const BATCH_BYTES = 4 << 20;
const BACKOFF = { firstMs: 1, maxMs: 100 };
const NEWLINE = 10;

/** Bypasses `process.stdout.write`, which can be synchronous, and whose errors end the process. */
export function stdoutSink(): AuditSink {
  // Creating the stream also makes a pipe non-blocking. A thread that is blocked in write(2) would prevent the exit.
  const { fd } = process.stdout;
  const writeSome = async (bytes: Buffer): Promise<number> => {
    return retry(async () => (await promisify(write)(fd, bytes)).bytesWritten, {
      isRetryable: (_, thrown) => (thrown as NodeJS.ErrnoException).code === "EAGAIN",
      beforeRetry: (_, retries) => sleep(backoffMs(BACKOFF, retries), undefined, { ref: false }),
    });
  };
  let isInLine = false;
  const append = async (lines: Buffer): Promise<void> => {
    // A line that a failed write cut short must not spoil the next.
    let rest = isInLine ? Buffer.concat([Buffer.of(NEWLINE), lines]) : lines;
    while (rest.length > 0) {
      const written = await writeSome(rest);
      isInLine = rest[written - 1] !== NEWLINE;
      rest = rest.subarray(written);
    }
  };
  return { batchBytes: BATCH_BYTES, append };
}

/**
 * Appends to `file`, which becomes FILE.1 at half of `maxBytes`. Each batch opens it anew, so others may move or delete
 * it. Winston's File transport would buffer without limit, and not report which lines it lost. Throws INVALID_CONFIG.
 */
export function fileSink(file: string, maxBytes: number, reserve: DataReserve | undefined): AuditSink {
  createFile(file);
  const append = async (lines: Buffer): Promise<void> => {
    if (reserve !== undefined) await requireSpace(dirname(file), lines.length, reserve);
    if (((await statIfAny(file))?.size ?? 0) + lines.length > maxBytes / 2) await rename(file, `${file}.1`);
    const handle = await open(file, "a", 0o600);
    try {
      const { size } = await handle.stat();
      await handle.appendFile(lines).catch(async (error: unknown) => {
        // A full disk may have taken half a line.
        await handle.truncate(size);
        throw error;
      });
    } finally {
      await handle.close();
    }
  };
  return { batchBytes: Math.min(BATCH_BYTES, maxBytes / 4), append };
}

const statIfAny = (path: string) => stat(path).catch(() => undefined);

function createFile(file: string): void {
  try {
    // Rotation would rename a device or a link.
    if (lstatSync(file, { throwIfNoEntry: false })?.isFile() === false)
      throw new RheaError("INVALID_CONFIG", "not a regular file; for standard output, leave the setting out");
    mkdirSync(dirname(file), { recursive: true });
    appendFileSync(file, "", { mode: 0o600 });
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", `audit.file ${file}: ${RheaError.from(cause).message}`, { cause });
  }
}

async function requireSpace(directory: string, bytes: number, reserve: DataReserve): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize - bytes >= reserve.bytes) return;
  const [own, ...ofData] = await Promise.all([directory, ...reserve.directories].map(statIfAny));
  if (ofData.some((data) => data?.dev === own?.dev))
    throw new RheaError("DISK_FULL", `${directory} is on the data volume, whose last ${reserve.bytes} bytes stay free`);
}
