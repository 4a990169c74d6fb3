/**
 * Freeing a large file at once can block other files' fsync for over 100 ms, above all on a volume mounted with
 * `discard`.
 */
import type { FileHandle } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const STEPS = { pauseMs: 20, minBytes: 2 << 20, maxCount: 32 } as const;

/**
 * Truncates a deleted file in steps, which takes under a second; closing it frees the rest. Nothing may need its
 * content, even after a crash. A file that still has a name, such as another hard link, is left whole.
 */
export async function freeGradually(file: FileHandle): Promise<void> {
  const { size, nlink } = await file.stat();
  if (nlink > 0) return;
  const stepBytes = Math.max(STEPS.minBytes, Math.ceil(size / STEPS.maxCount));
  for (let bytes = size - stepBytes; bytes > 0; bytes -= stepBytes) {
    await file.truncate(bytes);
    await sleep(STEPS.pauseMs);
  }
}
