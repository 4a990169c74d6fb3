/**
 * Rotates the logs of a local cluster. A process outlives its operator and keeps its log open for appending, so the
 * file is copied and truncated, as by logrotate's `copytruncate`.
 */
import { existsSync, fstatSync, ftruncateSync, readSync, readdirSync, statSync } from "node:fs";
import { open, writeFile } from "node:fs/promises";
import { join } from "node:path";

const MAX_LOG_BYTES = 16 * 2 ** 20;
/** A log grows beyond this only while no operator runs. Its beginning is then dropped. */
const MAX_KEPT_BYTES = 2 * MAX_LOG_BYTES;

/** Moves the content of each large `NAME.log` to `NAME.log.1`. Audit logs are left alone. Calls must not overlap. */
export async function rotateLogs(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  for (const name of readdirSync(directory)) if (name.endsWith(".log")) await rotate(join(directory, name));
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
