/**
 * Rotates the logs of a local cluster. A process outlives its operator and keeps its log open for appending, so the
 * file is copied and truncated, as by logrotate's `copytruncate`.
 */
import { fstatSync, ftruncateSync, readSync, statSync } from "node:fs";
import { open, writeFile } from "node:fs/promises";

const MAX_LOG_BYTES = 16 * 2 ** 20;
/** A log grows beyond this only while no operator runs. Its beginning is then dropped. */
const MAX_KEPT_BYTES = 2 * MAX_LOG_BYTES;

/** Moves the content of each large `NAME.log` to `NAME.log.1`. Calls must not overlap. */
export async function rotateLogs(paths: readonly string[]): Promise<void> {
  for (const path of paths) await rotate(path);
}

/** It truncates before it writes the copy, and so needs no free space, however large the log has grown. */
async function rotate(path: string): Promise<void> {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size <= MAX_LOG_BYTES) return;
  const file = await open(path, "r+");
  try {
    const start = Math.max(0, size - MAX_KEPT_BYTES);
    const { buffer } = await file.read(Buffer.alloc(size - start), { position: start });
    // Keeps the lines written during the read. Only one that arrives during these three calls is lost.
    const rest = Buffer.alloc(Math.max(0, fstatSync(file.fd).size - size));
    readSync(file.fd, rest, 0, rest.length, size);
    ftruncateSync(file.fd);
    await writeFile(`${path}.1`, [buffer, rest]);
  } finally {
    await file.close();
  }
}
