/**
 * Ensures one process per data directory. Node has no file locks, so the lock is a listening Unix socket in the
 * directory. The kernel closes it when the process dies, and a successful connect proves that the holder is alive, even
 * across containers that share a volume.
 */
import { randomBytes } from "node:crypto";
import { open, readdir, rm, stat, symlink } from "node:fs/promises";
import { connect, createServer, type Server } from "node:net";
import { resolve as resolvePath } from "node:path";
import { RheaError } from "../errors.js";
import { fileAdvice } from "../write-error.js";

/** Holders find each other by these names, so changing them would let two releases use one directory at once. */
const PREFIX = "lock.";
const SUFFIX = ".sock";
/** Two processes that start together both back off, and retry after a random delay. */
const ATTEMPTS = 4;
const RETRY_MS = 50;

/** A directory that this process alone uses. */
export interface DirectoryLock {
  /** Idempotent. */
  release(): Promise<void>;
}

/**
 * Locks an existing directory until `release` or the end of the process.
 *
 * @throws RheaError LOCKED if another process (or another lock of this one) has it, DISK_FAILED if the file system
 *   takes no sockets.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  for (let attempt = 1; ; attempt++) {
    const lock = await tryLock(directory);
    if (lock !== undefined) return lock;
    if (attempt === ATTEMPTS) {
      throw new RheaError("LOCKED", `${directory} is in use by another process: stop it, or use another directory`, {
        details: { file: directory },
      });
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS * (0.5 + Math.random())));
  }
}

/**
 * Listens before checking for other holders, so that at least one of two racing processes sees the other. Undefined if
 * there is a live holder.
 */
async function tryLock(directory: string): Promise<DirectoryLock | undefined> {
  const name = `${PREFIX}${randomBytes(8).toString("hex")}${SUFFIX}`;
  const alias = await shortPathTo(directory);
  const at = (file: string): string => `${alias.path}/${file}`;
  const server = createServer((socket) => socket.destroy());
  const release = async (): Promise<void> => {
    if (server.listening) await new Promise((resolve) => server.close(resolve));
    await rm(`${directory}/${name}`, { force: true });
  };
  try {
    await listen(server, at(name), directory);
    const isAlone = !(await hasOtherHolder(directory, name, at));
    // Another process may have removed this socket as stale between bind and listen, which would hide the lock.
    if (isAlone && (await stat(`${directory}/${name}`).catch(() => undefined)) !== undefined) {
      server.unref();
      let released: Promise<void> | undefined;
      return { release: () => (released ??= release()) };
    }
    await release();
    return undefined;
  } catch (error) {
    await release();
    throw error;
  } finally {
    await alias.close();
  }
}

/** The path of a Unix socket has at most 107 bytes on Linux, and 103 on macOS. */
async function shortPathTo(directory: string): Promise<{ readonly path: string; close(): Promise<void> }> {
  if (process.platform === "linux") {
    const handle = await open(directory, "r");
    return { path: `/proc/self/fd/${handle.fd}`, close: () => handle.close() };
  }
  const path = `/tmp/rhea-${randomBytes(8).toString("hex")}`;
  await symlink(resolvePath(directory), path);
  return { path, close: () => rm(path) };
}

async function listen(server: Server, path: string, directory: string): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    server.once("error", (cause) => {
      const advice = fileAdvice(cause, "it must be on a file system that has Unix sockets");
      const why = `${directory} cannot be locked (${cause.message}): ${advice}`;
      reject(new RheaError("DISK_FAILED", why, { cause, details: { file: directory } }));
    });
    // Without `exclusive`, the primary of node:cluster would own the socket and keep the lock.
    server.listen({ path, exclusive: true }, resolve);
  });
}

async function hasOtherHolder(directory: string, own: string, at: (file: string) => string): Promise<boolean> {
  for (const name of await readdir(directory)) {
    if (name === own || !name.startsWith(PREFIX) || !name.endsWith(SUFFIX)) continue;
    if (await isAlive(at(name))) return true;
    await rm(`${directory}/${name}`, { force: true });
  }
  return false;
}

/** Whether a process listens on the socket. Ambiguous errors count as yes. */
function isAlive(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => {
      resolve(error.code !== "ECONNREFUSED" && error.code !== "ENOENT");
    });
  });
}
