/**
 * Objects as files that only their owner can read. A file is written in `.partial`, synced, and then renamed into
 * place.
 */
import { randomUUID } from "node:crypto";
import { lstat, mkdir, readFile, readdir, rename, rm, rmdir, stat, unlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { systemErrorCode, RheaError, retry, type ErrorCode } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { checkObjectName, compareObjectNames } from "../objects/object-name.js";
import type { ObjectInfo, ObjectStore } from "../objects/object-store.js";

const PARTIAL = ".partial";
/** `lost+found`, at the root of a volume, is readable only by root. */
const UNLISTED = [`${PARTIAL}/`, "lost+found/"];
/** A younger partial file may belong to another running agent. */
const ABANDONED_AFTER_MS = 3_600_000;
const RENAME_ATTEMPTS = 5;
/** Retention and `createObject` treat PERMISSION_DENIED as the refusal of a write-once store (see `isRefusal`). */
const CODES: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: "DISK_FULL",
  EDQUOT: "DISK_FULL",
  EACCES: "PERMISSION_DENIED",
  EPERM: "PERMISSION_DENIED",
  EROFS: "PERMISSION_DENIED",
  ENOTDIR: "INVALID_CONFIG",
};

function diskError(action: string, cause: unknown): RheaError {
  const code = CODES[systemErrorCode(cause)] ?? "DISK_FAILED";
  return new RheaError(code, `cannot ${action}: ${RheaError.from(cause).message}`, { cause });
}

async function ifExists<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (systemErrorCode(error) === "ENOENT") return undefined;
    throw error;
  }
}

async function makeDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let made = path; made.length >= first.length; made = dirname(made)) await nodeDisk.syncDir(dirname(made));
}

async function removeAbandoned(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (!/^[\da-f-]{36}$/.test(name)) continue;
    const path = join(directory, name);
    const file = await ifExists(stat(path));
    if (file && Date.now() - file.mtimeMs > ABANDONED_AFTER_MS) await rm(path, { force: true });
  }
}

async function moveIntoPlace(partial: string, path: string): Promise<void> {
  const move = async (): Promise<void> => {
    await makeDirectory(dirname(path));
    await rename(partial, path);
    await nodeDisk.syncDir(dirname(path));
  };
  // A concurrent delete may have removed the directory while it was empty.
  await retry(move, { attempts: RENAME_ATTEMPTS, isRetryable: (_, thrown) => systemErrorCode(thrown) === "ENOENT" });
}

async function removeEmptyParents(root: string, name: string): Promise<void> {
  try {
    for (let parent = dirname(name); parent !== "."; parent = dirname(parent)) await rmdir(join(root, parent));
  } catch (error) {
    if (!["ENOTEMPTY", "EEXIST", "ENOENT"].includes(systemErrorCode(error))) throw error;
  }
}

/** `directory` is empty or ends with a slash. */
async function* walk(root: string, directory: string, prefix: string): AsyncGenerator<ObjectInfo> {
  const entries = (await ifExists(readdir(join(root, directory), { withFileTypes: true }))) ?? [];
  const names = entries
    .map((entry) => `${directory}${entry.name}${entry.isDirectory() ? "/" : ""}`)
    .filter((name) => name.startsWith(prefix) || (name.endsWith("/") && prefix.startsWith(name)));
  for (const name of names.sort(compareObjectNames)) {
    if (!name.endsWith("/")) {
      const file = await ifExists(stat(join(root, name)));
      if (file?.isFile()) yield { name, bytes: file.size };
    } else if (!UNLISTED.includes(name)) yield* walk(root, name, prefix);
  }
}

/** A link to a volume that is not mounted must not look like an empty location, from which a cluster starts empty. */
async function refuseBrokenLink(path: string): Promise<void> {
  const entry = await ifExists(lstat(path));
  if (entry === undefined) return refuseBrokenLink(dirname(path));
  if (entry.isSymbolicLink() && (await ifExists(stat(path))) === undefined)
    throw new RheaError("DISK_FAILED", `${path} is a broken symbolic link: mount or create its target`);
}

/** `root` is an absolute path. The first `put` creates it, so reading needs no write permission. */
export function directoryObjectStore(root: string): ObjectStore {
  async function withPath<T>(verb: string, name: string, operation: (path: string) => Promise<T>): Promise<T> {
    checkObjectName(name);
    const path = join(root, name);
    try {
      return await operation(path);
    } catch (cause) {
      throw diskError(`${verb} ${path}`, cause);
    }
  }

  return {
    location: root,
    usesInodes: true,
    put: (name, body) =>
      withPath("write", name, async (path) => {
        const partial = join(root, PARTIAL, randomUUID());
        await makeDirectory(dirname(partial));
        await removeAbandoned(dirname(partial));
        try {
          await writeFile(partial, body, { flag: "wx", mode: 0o600, flush: true });
          await moveIntoPlace(partial, path);
        } catch (error) {
          await rm(partial, { force: true });
          throw error;
        }
      }),
    get: (name) => withPath("read", name, (path) => ifExists(readFile(path))),
    async *list(prefix) {
      try {
        await refuseBrokenLink(root);
        yield* walk(root, "", prefix);
      } catch (cause) {
        throw diskError(`list ${root}`, cause);
      }
    },
    folders: (parent) =>
      withPath("list", parent.slice(0, -1), async (path) => {
        await refuseBrokenLink(root);
        const entries = (await ifExists(readdir(path, { withFileTypes: true }))) ?? [];
        return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
      }),
    delete: (name) =>
      withPath("delete", name, async (path) => {
        await ifExists(unlink(path));
        await removeEmptyParents(root, name);
      }),
  };
}
