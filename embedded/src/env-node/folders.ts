/** The files of an embedded node beside its store's: its folders, its layout and name, and the cluster's key. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { link, mkdir, open, readdir, readFile, realpath, rm, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, dirname, isAbsolute, join } from "node:path";
import { fileAdvice, isProgramError, RheaError } from "@rhea/common";
import { lockDirectory, nodeDisk, type DirectoryLock } from "@rhea/common/env-node";
import { identityIn } from "@rhea/store";
import { layoutText, requireSameLayout, type FixedPlan, type NodePlan } from "../plan.js";

const LAYOUT_FILE = "layout.json";
const NAME_FILE = "name";
/** An empty file, from `initNode` until the node's first start. */
const NEW_FILE = "new";
const IDENTITY_FILE = "data/identity.json";
const KEY_FILE = "cluster.key";
const KEY_BYTES = 32;

/** Absolute, so that a change of the working directory does no harm. */
export interface Folders {
  readonly dataDir: string;
  readonly logDir: string;
  /** Unlocks the folders. */
  release(): Promise<void>;
}

/** Throws LOCKED, INVALID_CONFIG for another mode, layout or folder, DISK_FAILED. */
export async function lockFolders(plan: NodePlan): Promise<Folders> {
  const { folder: name, dbPath, raftDataPath } = plan;
  const [dataDir, logHome] = await withDiskErrorAdvice("dbPath and raftDataPath must be writable folders", async () => {
    // Check the layout before creating the node's folders. Another server list could give this node another name, and
    // it would start without its data.
    const file = join(dbPath, LAYOUT_FILE);
    await nodeDisk.mkdir(dbPath);
    await createOnce(file, `${layoutText(plan)}\n`);
    requireSameLayout(plan, file, await readFile(file, "utf8"));
    await (plan.kind === "pd" ? requireNoAbandonedData(plan) : requireOwnAddress(plan));
    return [await privateFolder(join(dbPath, name)), await privateFolder(join(raftDataPath, name))] as const;
  });
  // LevelDB's own lock is per process, and a failed second attempt within the same process releases it.
  const locks: DirectoryLock[] = [];
  const release = async (): Promise<void> => {
    for (const lock of locks) await lock.release();
  };
  try {
    for (const folder of new Set([dataDir, logHome])) locks.push(await lockDirectory(folder));
  } catch (error) {
    await release();
    throw error;
  }
  return { dataDir, logDir: join(logHome, "log"), release };
}

/**
 * A node's folder changes with its port, or when `name` is added or removed. It would then join as a new store, and
 * doing that to one node after another loses the quorum. So a new node does not start beside data that may be its own.
 */
async function requireNoAbandonedData({ dbPath, raftDataPath, folder, name }: NodePlan): Promise<void> {
  const hasData = (one: string): boolean => existsSync(join(dbPath, one, IDENTITY_FILE));
  if (hasData(folder)) return;
  const homes = [...new Set([dbPath, raftDataPath])].join(" and ");
  const remedies: string[] = [];
  for (const other of (await readdir(dbPath)).filter(hasData)) {
    const nameFile = join(dbPath, other, NAME_FILE);
    const oldName = existsSync(nameFile) ? (await readFile(nameFile, "utf8")).trim() : other;
    const wasNamed = oldName === other;
    if ((wasNamed && name !== undefined) || (await isLocked(join(dbPath, other)))) continue;
    const steps = [
      ...(wasNamed ? [] : [`rename it to ${name === undefined ? folder : oldName} in ${homes}`]),
      ...(wasNamed || name !== undefined ? [`set name: ${oldName}, because a store keeps its name`] : []),
    ];
    remedies.push(`If ${other} is this node's folder, ${steps.join(", and ")}.`);
  }
  if (remedies.length === 0) return;
  throw new RheaError(
    "INVALID_CONFIG",
    `embed: ${dbPath} has no data in ${folder}, but has those of a stopped node. ${remedies.join(" ")} ` +
      "If this node is new, start the others first, or give it its own dbPath",
  );
}

/**
 * Without PD, a node's address selects its folder. Nodes that exchange addresses would all start in new folders, and
 * form an empty cluster. If `dbPath` holds only one node that has been part of a quorum, the nodes do not share it.
 */
async function requireOwnAddress({ dbPath, raftDataPath, folder, address, fakePd }: FixedPlan): Promise<void> {
  const [other, ...more] = fakePd.stores.filter(({ name }) => existsSync(join(dbPath, name, IDENTITY_FILE)));
  if (other === undefined || other.name === folder || more.length > 0) return;
  const identity = await identityIn(nodeDisk, join(raftDataPath, other.name, "log"));
  if (identity?.hasTakenPart !== true || (await isLocked(join(dbPath, other.name)))) return;
  throw new RheaError(
    "INVALID_CONFIG",
    `embed: ${dbPath} has the data of the node at ${other.address}, but this node is at ${address}. ` +
      "Without PD, a node must keep its address: start it at the old one. " +
      "If this node is new, start that one first, or give it its own dbPath",
  );
}

async function isLocked(folder: string): Promise<boolean> {
  try {
    await (await lockDirectory(await realpath(folder))).release();
    return false;
  } catch (error) {
    if (RheaError.from(error).code === "LOCKED") return true;
    throw error;
  }
}

/** Lets the node's next start begin a cluster. Throws ALREADY_EXISTS if it has data, or DISK_FAILED. */
export function markNew({ dataDir, logDir }: Folders): Promise<void> {
  return withDiskErrorAdvice("dbPath must be a writable folder", async () => {
    const used = [join(dataDir, IDENTITY_FILE), join(logDir, basename(IDENTITY_FILE))].find((file) => existsSync(file));
    if (used !== undefined)
      throw new RheaError("ALREADY_EXISTS", `initNode: this node has run before (${used}): start it with embed alone`);
    await createOnce(join(dataDir, NEW_FILE), "");
  });
}

export const isMarkedNew = ({ dataDir }: Folders): boolean => existsSync(join(dataDir, NEW_FILE));

/** For a node whose store has started. Throws DISK_FAILED. */
export function unmarkNew({ dataDir }: Folders): Promise<void> {
  return withDiskErrorAdvice("dbPath must be a writable folder", async () => {
    await rm(join(dataDir, NEW_FILE), { force: true });
    await nodeDisk.syncDir(dataDir);
  });
}

/** Returns the store's name. A default name is random, because hosts and ports are reused. Throws DISK_FAILED. */
export async function storeName({ name }: NodePlan, { dataDir }: Folders): Promise<string> {
  if (name !== undefined) return name;
  return withDiskErrorAdvice("dbPath must be a writable folder", async () => {
    const file = join(dataDir, NAME_FILE);
    await createOnce(file, `node-${randomBytes(4).toString("hex")}\n`);
    return (await readFile(file, "utf8")).trim();
  });
}

/**
 * Returns the default cluster key file, and creates it at the first start. Nodes on loopback share a machine but not
 * necessarily a folder, so the key belongs to the OS user. Throws INVALID_CONFIG if others can access it, or
 * DISK_FAILED.
 */
export function defaultKeyFile(plan: NodePlan, { dataDir }: Folders): Promise<string> {
  return withDiskErrorAdvice(
    "set clusterKeyFile to a file of at least 16 random bytes, the same for all nodes",
    async () => {
      const isAlone = plan.kind === "fixed" && plan.layout.initialServerList.length === 0;
      const folder = isAlone ? dataDir : await privateFolder(join(stateHome(), "rhea"));
      const file = join(folder, KEY_FILE);
      await createOnce(file, randomBytes(KEY_BYTES));
      const { uid, mode } = await stat(file);
      if (process.geteuid === undefined || (uid === process.geteuid() && (mode & 0o077) === 0)) return file;
      throw new RheaError(
        "INVALID_CONFIG",
        `embed: other users have access to ${file}: delete it, and a new one is made`,
      );
    },
  );
}

function stateHome(): string {
  const { XDG_STATE_HOME: given = "" } = process.env;
  return isAbsolute(given) ? given : join(homedir(), ".local", "state");
}

/** Creates a folder that only its owner can access, because a library must not change the process's umask. */
async function privateFolder(path: string): Promise<string> {
  await nodeDisk.mkdir(dirname(path));
  await mkdir(path, { mode: 0o700, recursive: true });
  await nodeDisk.syncDir(dirname(path));
  return realpath(path);
}

/** Creates a file atomically unless it exists. If nodes start concurrently, the first wins. */
async function createOnce(path: string, content: string | Buffer): Promise<void> {
  if (existsSync(path)) return;
  const temporary = `${path}.${randomBytes(8).toString("hex")}.tmp`;
  const file = await open(temporary, "wx", 0o600);
  try {
    await file.writeFile(content);
    await file.datasync();
    await link(temporary, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  } finally {
    await file.close();
    await rm(temporary, { force: true });
  }
  await nodeDisk.syncDir(dirname(path));
}

async function withDiskErrorAdvice<T>(advice: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    if (cause instanceof RheaError || isProgramError(cause)) throw RheaError.from(cause);
    throw new RheaError("DISK_FAILED", `embed: ${RheaError.from(cause).message}: ${fileAdvice(cause, advice)}`, {
      cause,
    });
  }
}
