/** `rheactl sync`: keeps a folder equal to the keys of a prefix. */
import { resolve } from "node:path";
import { ERROR_CODES, RheaError, fromLatin1, quoteKey, toLatin1 } from "@rhea/common";
import type { CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { debounceMsOf, follow, type Failure } from "../follow/follow.js";
import type { Snapshot } from "../follow/mirror.js";
import { outputError } from "../output-error.js";
import { renderRecord, write } from "../output.js";
import { AtomicFolder } from "./atomic-folder.js";
import { directoriesOf, fileNameOf, topOf, type Files } from "./file-names.js";

interface SyncFlags {
  readonly prefix: string;
  readonly dir: string;
  readonly once?: boolean;
  readonly debounce?: string;
}

/** The files of these keys, and by key in Latin-1 why the others get none. */
function layOut(snapshot: Snapshot, prefix: string, foreignNames: ReadonlySet<string>): [Files, Map<string, string>] {
  const [files, skipped] = [new Map<string, Buffer>(), new Map<string, string>()];
  const prefixBytes = Buffer.byteLength(prefix);
  for (const [name, { key, value }] of snapshot) {
    const file = fileNameOf(key.subarray(prefixBytes));
    if ("problem" in file) skipped.set(name, file.problem);
    else if (foreignNames.has(topOf(file.path)))
      skipped.set(name, `sync did not make the folder's ${topOf(file.path)}`);
    else files.set(file.path, value);
  }
  for (const path of directoriesOf(files.keys()))
    if (files.delete(path))
      skipped.set(toLatin1(Buffer.from(prefix + path)), "other keys need its path as a directory");
  return [files, skipped];
}

class FolderSync {
  readonly #context: CommandContext;
  readonly #prefix: string;
  readonly #dir: string;
  #folder: AtomicFolder | undefined;
  /** The keys that the last run has skipped; undefined before the first. */
  #skipped: ReadonlyMap<string, string> | undefined;

  constructor(context: CommandContext, { prefix, dir }: SyncFlags) {
    this.#context = context;
    this.#prefix = prefix;
    this.#dir = resolve(context.cli.cwd, dir);
  }

  open(): AtomicFolder {
    return (this.#folder ??= AtomicFolder.open(this.#dir, (message) => warn(this.#context, message)));
  }

  close(): void {
    const folder = this.#folder;
    this.#folder = undefined;
    folder?.close();
  }

  async write(snapshot: Snapshot): Promise<AtomicFolder> {
    const [{ cli, output }, dir, folder] = [this.#context, this.#dir, this.open()];
    const [files, skipped] = layOut(snapshot, this.#prefix, folder.foreignNames());
    const isChanged = await folder.write(files);
    const reported = this.#skipped;
    this.#skipped = skipped;
    for (const [key, why] of skipped)
      if (reported?.get(key) !== why) warn(this.#context, `key ${quoteKey(fromLatin1(key))} gets no file: ${why}`);
    if (snapshot.size === 0 && (isChanged || reported === undefined))
      warn(this.#context, `no key begins with ${quoteKey(Buffer.from(this.#prefix))}: check --prefix`);
    const text = `${dir} has ${files.size} ${files.size === 1 ? "file" : "files"}`;
    const record = { dir, files: files.size, skipped: skipped.size };
    if (isChanged || reported === undefined)
      await write(cli.stdout, `${output === "table" ? text : renderRecord(output, record)}\n`);
    return folder;
  }

  /** For `--once`, whose success tells a program that all its files are there. */
  async writeAll(snapshot: Snapshot): Promise<void> {
    await this.write(snapshot);
    const count = this.#skipped?.size ?? 0;
    if (count === 0) return;
    const what = `${count} of ${snapshot.size} keys got no file in ${this.#dir}`;
    throw new RheaError("OPERATION_REFUSED", `${what}: rename them, or remove what is in their way`);
  }

  errorOf(thrown: unknown): RheaError {
    return (thrown as NodeJS.ErrnoException).syscall === undefined
      ? RheaError.from(thrown)
      : outputError(this.#dir, thrown);
  }

  async run(snapshot: Snapshot): Promise<Failure | undefined> {
    try {
      (await this.write(snapshot)).prepare();
      return undefined;
    } catch (thrown) {
      const { message, code } = this.errorOf(thrown);
      // The next run opens the folder again, which repeats this cleanup and reports its failure.
      await Promise.try(() => this.close()).catch(() => undefined);
      return { message, exitCode: ERROR_CODES[code].exit };
    }
  }
}

async function readOnce(context: CommandContext, prefix: string): Promise<Snapshot> {
  const cache = await (await context.client()).cache({ prefix });
  const entries = cache.entries();
  cache.close();
  return new Map(entries.map((entry) => [toLatin1(entry.key), entry]));
}

/** Ends with exit code 130 on Ctrl-C. With `--once` it throws any failure, and otherwise only one at the start. */
export async function sync(context: CommandContext, flags: SyncFlags): Promise<void> {
  const [{ prefix }, debounceMs] = [flags, debounceMsOf(flags.debounce)];
  if (/[\p{L}\p{N}]$/u.test(prefix))
    throw new RheaError("INVALID_ARGUMENT", `--prefix ends within a name: add its delimiter, as in ${prefix}/`);
  const target = new FolderSync(context, flags);
  const rethrow = (thrown: unknown): never => {
    throw target.errorOf(thrown);
  };
  await Promise.try(() => target.open()).catch(rethrow);
  try {
    const run = (snapshot: Snapshot) => target.run(snapshot);
    if (flags.once === true) await target.writeAll(await readOnce(context, prefix)).catch(rethrow);
    else await follow(context, { range: { prefix }, debounceMs, limit: Infinity, onRefusal: "wait", run });
  } finally {
    target.close();
  }
}
