/**
 * Loads classic-level with Rhea's build of its binding (binding/README.md). The package's own binary verifies no
 * checksum, so it may hold a lock, but never data.
 */
import { execFile } from "node:child_process";
import { existsSync, globSync } from "node:fs";
import Module from "node:module"; // a named import of createRequire would collide with the usual banner of an ES bundle
import { devNull } from "node:os";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { ClassicLevel } from "classic-level";
import { RheaError } from "@rhea/common";

export type Level = ClassicLevel<Buffer, Buffer>;

interface Binding {
  readonly Level: typeof ClassicLevel;
  /** Why the binary is not Rhea's build. Undefined if it is. */
  readonly problem: string | undefined;
}

/** From this module: in a clone or a package of programs, and in a library, which has the store in `node_modules`. */
const INSTALLERS = ["../../../../binding/install.mjs", "../../../../../../binding/install.mjs"];

let loaded: Promise<Binding> | undefined;

/** For databases without rows, whose lock is all that counts. */
export const anyLevel = async (): Promise<typeof ClassicLevel> => (await (loaded ??= load())).Level;

/** Throws INVALID_CONFIG, with the remedy, unless every read verifies its block. */
export async function verifyingLevel(): Promise<typeof ClassicLevel> {
  const { Level, problem } = await (loaded ??= load());
  if (problem === undefined) return Level;
  const why = "LevelDB's prebuilt binding would read a damaged block as absent keys, so Rhea opens no data with it";
  throw new RheaError("INVALID_CONFIG", `${why}: ${problem}`);
}

async function load(): Promise<Binding> {
  const failure = await installIfMissing(); // first, because classic-level chooses its binary when it is loaded
  const { ClassicLevel: Level } = await import("classic-level");
  // Rhea's build fills in `features` at every open. This one fails, because no directory can have its path.
  const options = { createIfMissing: false, features: { isRheaBuild: false } };
  await new Level(`${devNull}/none`, options).open().catch(() => undefined);
  const remedy = "run `npm rebuild --foreground-scripts` on a machine with a C++ compiler, and start again";
  return { Level, problem: options.features.isRheaBuild ? undefined : failure || remedy };
}

/** Does the work of an install script that npm has skipped. Resolves with the cause if that fails, and else with "". */
async function installIfMissing(): Promise<string> {
  // An application's bundle has no installer, and in CommonJS no URL either.
  const url: string = import.meta.url;
  const installer = INSTALLERS.map((path) => URL.parse(path, url)).find((each) => each !== null && existsSync(each));
  if (installer === undefined || installer === null) return "";
  const cwd = dirname(Module.createRequire(installer).resolve("classic-level"));
  if (globSync(`prebuilds/${process.platform}-${process.arch}/rhea-*.node`, { cwd }).length > 0) return "";
  const env = { ...process.env, NODE_OPTIONS: "" }; // it may preload the application's modules
  const installing = promisify(execFile)(process.execPath, [fileURLToPath(installer), "--required"], { env });
  return installing.then(
    () => "",
    (error: unknown) => (error as { stderr: string }).stderr.trim(),
  );
}
