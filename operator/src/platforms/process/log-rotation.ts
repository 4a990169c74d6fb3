/**
 * Rotates the logs of a local cluster. A process outlives its operator and keeps its log open for appending, so the
 * file is copied and truncated, as by logrotate's `copytruncate`.
 */
import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  readdirSync,
  statSync,
} from "node:fs";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";

const MAX_LOG_BYTES = 16 * 2 ** 20;

/** Moves the content of each large `NAME.log` to `NAME.log.1`. Audit logs are left alone. Calls must not overlap. */
export async function rotateLogs(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  for (const name of readdirSync(directory)) if (name.endsWith(".log")) await rotate(join(directory, name));
}

async function rotate(path: string): Promise<void> {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) <= MAX_LOG_BYTES) return;
  const previous = `${path}.1`;
  await copyFile(path, previous);
  const copiedBytes = statSync(previous).size;
  const file = openSync(path, "r+");
  try {
    // Keeps the lines written during the copy. Only one that arrives during these three calls is lost.
    const rest = Buffer.alloc(Math.max(0, fstatSync(file).size - copiedBytes));
    readSync(file, rest, 0, rest.length, copiedBytes);
    ftruncateSync(file);
    appendFileSync(previous, rest);
  } finally {
    closeSync(file);
  }
}
