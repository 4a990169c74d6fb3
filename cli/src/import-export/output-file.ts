/** Writes a file so that a failure leaves neither a partial file nor a damaged earlier one. */
import { randomUUID } from "node:crypto";
import { open, realpath, rename, rm, stat, type FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import { RheaError, retry } from "@rhea/common";
import { outputError } from "../output-error.js";

type Producer = (append: (text: string | Uint8Array) => Promise<void>) => Promise<void>;

/**
 * Replaces `path` atomically and durably with what `produce` appends. Only the owner may read the file. Devices and
 * pipes are written directly. After an error that `mayRestart` accepts, a file is produced again from its start.
 * @throws RheaError DISK_FULL, DISK_FAILED, INVALID_ARGUMENT for an unusable path, and those of `produce`
 */
export async function withOutputFile(
  path: string,
  produce: Producer,
  mayRestart?: (error: unknown) => boolean,
): Promise<void> {
  const replace = (file: string): Promise<void> =>
    retry(() => replaceFile(file, produce), { isRetryable: (_, thrown) => mayRestart?.(thrown) === true });
  try {
    // If the path is unusable, opening it reports why.
    const existing = await stat(path).catch(() => undefined);
    if (existing === undefined) await replace(path);
    else if (existing.isFile() && !/^\/dev\/(stdout|fd\/)/.test(path)) await replace(await realpath(path));
    else await withHandle(path, "a", (file) => produce((text) => file.appendFile(text)));
  } catch (thrown) {
    throw thrown instanceof RheaError ? thrown : outputError(path, thrown);
  }
}

async function replaceFile(path: string, produce: Producer): Promise<void> {
  const temporary = `${path}.${randomUUID().slice(0, 8)}.part`;
  try {
    await withHandle(temporary, "ax", async (file) => {
      await produce((text) => file.appendFile(text));
      await file.sync();
    });
    await rename(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
  // Windows cannot sync a directory.
  if (process.platform !== "win32") await withHandle(dirname(path), "r", (directory) => directory.sync());
}

async function withHandle(path: string, flags: string, use: (file: FileHandle) => Promise<void>): Promise<void> {
  const file = await open(path, flags, 0o600);
  try {
    await use(file);
  } finally {
    await file.close();
  }
}
