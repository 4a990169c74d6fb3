/**
 * A folder whose files all change at once. As in a ConfigMap's volume, one rename replaces the link `..data`:
 *
 *     NAME -> ..data/NAME      a link for each name at the top
 *     ..data -> ..rhea/ID      the current generation
 *     ..rhea/ID/               its files, which never change once it is published
 *     ..rhea/ID.json           their paths, so that even after a restart nobody else's file is deleted
 *     ..rhea/next/             the next generation, which no reader knows yet
 *     ..rhea/lock              an empty file, which the writer holds
 *
 * Unlike the kubelet, it writes only the changed files. The others are hard links, which it makes ahead of the change.
 */
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { open } from "node:fs/promises";
import { dirname } from "node:path";
import { RheaError, forEachConcurrently, systemErrorCode } from "@rhea/common";
import { directoriesOf, topOf, type Files } from "./file-names.js";
import { lockFolder } from "./folder-lock.js";

const DATA = "..data";
const PRIVATE = "..rhea";
const NEXT = `${PRIVATE}/next`;
const NEXT_LINK = `${PRIVATE}/link`;
const GENERATION = /^\.\.rhea\/[0-9a-f]{16}$/;
/** Concurrent flushes share one commit of the file system's journal. */
const CONCURRENT_FLUSHES = 64;

interface Generation {
  /** Relative to the folder. */
  readonly directory: string;
  /** Undefined for a file that is damaged or missing. */
  readonly files: ReadonlyMap<string, Buffer | undefined>;
}

/** Runs a file operation, and gives undefined if it fails with one of these codes. */
function unless<T>(codes: readonly string[], operation: () => T): T | undefined {
  try {
    return operation();
  } catch (error) {
    if (codes.includes(systemErrorCode(error))) return undefined;
    throw error;
  }
}

const MISSING = ["ENOENT", "ENOTDIR", "EISDIR"];
const targetOf = (link: string): string | undefined => unless(["ENOENT", "EINVAL"], () => fs.readlinkSync(link));

const makeDirectory = (path: string): unknown => fs.mkdirSync(path, { recursive: true });

async function flush(path: string): Promise<void> {
  await using file = await open(path);
  await file.datasync();
}

/** All methods throw the file system's errors. After one, the folder is whole, but must be closed and opened again. */
export class AtomicFolder {
  readonly #root: string;
  readonly #lock: Disposable;
  readonly #warn: (message: string) => void;
  #current: Generation | undefined;
  /** The names at the top that are known to be this folder's links. */
  #links = new Set<string>();
  /** Whether `NEXT` has the intact files of `#current`. */
  #isPrepared = false;

  private constructor(root: string, lock: Disposable, warn: (message: string) => void) {
    this.#root = root;
    this.#lock = lock;
    this.#warn = warn;
  }

  /** Makes the folder if needed, and removes what an interrupted writer has left. Throws LOCKED, INVALID_ARGUMENT. */
  static open(root: string, warn: (message: string) => void): AtomicFolder {
    const data = `${root}/${DATA}`;
    if (fs.lstatSync(data, { throwIfNoEntry: false }) !== undefined && !GENERATION.test(targetOf(data) ?? ""))
      throw new RheaError("INVALID_ARGUMENT", `${data} belongs to another program: give sync a folder of its own`);
    makeDirectory(dirname(root));
    // Values may be secrets. Whoever wants to share them makes the folder first.
    fs.mkdirSync(root, { recursive: true, mode: 0o700 });
    makeDirectory(`${root}/${PRIVATE}`);
    const folder = new AtomicFolder(root, lockFolder(root, `${root}/${PRIVATE}/lock`), warn);
    try {
      folder.#recover();
      return folder;
    } catch (error) {
      folder.close();
      throw error;
    }
  }

  /**
   * The names at the top that something else has made. No path of `write` may begin with one. A file that has replaced
   * the link to a published file, as `sed -i` and editors do, is an edit of that file, and is undone.
   */
  foreignNames(): Set<string> {
    const entries = fs.readdirSync(this.#root, { withFileTypes: true });
    const isEdited = (entry: fs.Dirent): boolean => entry.isFile() && this.#current?.files.has(entry.name) === true;
    for (const { name } of entries.filter(isEdited)) {
      this.#link(name, `${DATA}/${name}`);
      this.#warn(`${this.#at(name)} was edited, and follows its key again`);
    }
    const isOwn = (entry: fs.Dirent): boolean =>
      isEdited(entry) || (entry.isSymbolicLink() && (this.#links.has(entry.name) || this.#isLink(entry.name)));
    this.#links = new Set(entries.filter(isOwn).map(({ name }) => name));
    return new Set(entries.map(({ name }) => name)).difference(this.#links);
  }

  /** Makes the folder have exactly these files, and returns whether any has changed. Call `foreignNames` first. */
  async write(files: Files): Promise<boolean> {
    const old = this.#current;
    const isKept = (path: string): boolean => {
      const [before, after] = [old?.files.get(path), files.get(path)];
      return before !== undefined && after !== undefined && (before === after || before.equals(after));
    };
    const written = [...files].filter(([path]) => !isKept(path));
    const isChanged = written.length > 0 || files.size !== old?.files.size;
    const next = isChanged ? await this.#build(files, written) : old;
    // A link dangles while its name is not in the current generation, so every name changes with the one rename.
    const names = new Set(files.keys().map(topOf));
    for (const name of names.difference(this.#links)) fs.symlinkSync(`${DATA}/${name}`, this.#at(name));
    if (isChanged) this.#link(DATA, next.directory);
    for (const name of this.#links.difference(names)) if (this.#isLink(name)) fs.unlinkSync(this.#at(name));
    [this.#current, this.#links] = [next, names];
    if (isChanged && old !== undefined) this.#remove(old.directory, [...old.files.keys()]);
    return isChanged;
  }

  /** Does the part of the next `write` whose time grows with the number of files. */
  prepare(): void {
    if (this.#isPrepared) return;
    const { directory = "", files = new Map<string, undefined>() } = this.#current ?? {};
    const paths = [...files.keys()].filter((path) => files.get(path) !== undefined);
    for (const name of ["", ...directoriesOf(paths)]) makeDirectory(this.#at(`${NEXT}/${name}`));
    for (const path of paths) {
      const [from, to] = [this.#at(`${directory}/${path}`), this.#at(`${NEXT}/${path}`)];
      // Some file systems have no hard links.
      if (!unless(["EPERM", "ENOTSUP", "ENOSYS"], () => (fs.linkSync(from, to), true))) fs.copyFileSync(from, to);
    }
    this.#isPrepared = true;
  }

  /** The published files stay. */
  close(): void {
    try {
      fs.rmSync(this.#at(NEXT), { recursive: true, force: true });
    } finally {
      this.#lock[Symbol.dispose]();
    }
  }

  #at(path: string): string {
    return `${this.#root}/${path}`;
  }

  /** Replaces a name at the top in one step. */
  #link(name: string, target: string): void {
    fs.symlinkSync(target, this.#at(NEXT_LINK));
    fs.renameSync(this.#at(NEXT_LINK), this.#at(name));
  }

  #isLink(name: string): boolean {
    return targetOf(this.#at(name)) === `${DATA}/${name}`;
  }

  #recover(): void {
    for (const name of [NEXT, NEXT_LINK]) fs.rmSync(this.#at(name), { recursive: true, force: true });
    const current = targetOf(this.#at(DATA));
    for (const name of fs.readdirSync(this.#at(PRIVATE))) {
      // Release 0.6.0 locked the folder with a socket, which stayed if it was killed.
      if (name.endsWith(".sock")) fs.rmSync(this.#at(`${PRIVATE}/${name}`), { force: true });
      if (!name.endsWith(".json")) continue;
      const directory = `${PRIVATE}/${name.slice(0, -".json".length)}`;
      // The list is complete before its directory gets its name.
      const isComplete = fs.existsSync(this.#at(directory));
      const paths = isComplete ? (JSON.parse(fs.readFileSync(this.#at(`${directory}.json`), "utf8")) as string[]) : [];
      const read = (path: string) => unless(MISSING, () => fs.readFileSync(this.#at(`${directory}/${path}`)));
      if (directory !== current || !isComplete) this.#remove(directory, paths);
      else this.#current = { directory, files: new Map(paths.map((path) => [path, read(path)])) };
    }
  }

  async #build(files: Files, written: readonly (readonly [string, Buffer])[]): Promise<Generation> {
    this.prepare();
    this.#isPrepared = false;
    const inNext = (path: string): string => this.#at(`${NEXT}/${path}`);
    const before = this.#current?.files ?? new Map<string, undefined>();
    const removed = [...before.keys()].filter((path) => !files.has(path));
    const needed = removed.length === 0 ? new Set() : directoriesOf(files.keys());
    const replaced = written.map(([path]) => path).filter((path) => before.has(path));
    for (const path of [...removed, ...replaced]) unless(MISSING, () => fs.unlinkSync(inNext(path)));
    for (const path of directoriesOf(removed).difference(needed))
      fs.rmSync(inNext(path), { recursive: true, force: true });
    for (const path of directoriesOf(written.map(([one]) => one))) makeDirectory(inNext(path));
    const directory = `${PRIVATE}/${randomBytes(8).toString("hex")}`;
    const list = this.#at(`${directory}.json`);
    for (const [path, content] of written) fs.writeFileSync(inNext(path), content, { flag: "wx" });
    fs.writeFileSync(list, JSON.stringify([...files.keys()]), { flag: "wx" });
    // A power failure must not leave empty files.
    await forEachConcurrently([list, ...written.map(([path]) => inNext(path))], CONCURRENT_FLUSHES, flush);
    fs.renameSync(this.#at(NEXT), this.#at(directory));
    return { directory, files };
  }

  #remove(directory: string, paths: readonly string[]): void {
    const root = this.#at(directory);
    for (const path of paths) unless(MISSING, () => fs.unlinkSync(`${root}/${path}`));
    for (const path of ["", ...directoriesOf(paths)].reverse())
      unless([...MISSING, "ENOTEMPTY"], () => fs.rmdirSync(`${root}/${path}`));
    if (fs.existsSync(root)) this.#warn(`${root} is kept, because it has files that sync did not write`);
    fs.rmSync(`${root}.json`, { force: true });
  }
}
