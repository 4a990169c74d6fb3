/** Validates users' scheduling plugins at startup, and collects their handlers, checkers and schedulers. */
import { RheaError, type Logger } from "@rhea/common";
import type { PluginCluster, PluginRegion } from "./plugin-view.js";
import { REQUEST_BUILDERS } from "./plugin-request.js";

/** One function of a plugin. Nothing is assumed of what it returns. */
export interface PluginPart<Input extends unknown[]> {
  /** Unique among all parts. */
  readonly name: string;
  readonly run: (...input: Input) => unknown;
}

/** The parts of all plugins, in the order of their files. */
export interface Plugins {
  readonly handlers: readonly PluginPart<[PluginRegion, PluginCluster]>[];
  readonly checkers: readonly PluginPart<[PluginRegion, PluginCluster]>[];
  readonly schedulers: readonly PluginPart<[PluginCluster]>[];
}

const NAME = /^[a-z][a-z0-9-]{0,39}$/;

/** Converts any thrown value to text. */
export function thrownText(thrown: unknown): string {
  try {
    return String(thrown).slice(0, 500);
  } catch {
    return "a value that is no text";
  }
}

/** Imports each file and calls its `plugin`. Throws INVALID_CONFIG, which names the file. */
export async function makePlugins(
  files: readonly string[],
  importFile: (file: string) => Promise<unknown>,
  logger: Logger,
): Promise<Plugins> {
  const all: Record<keyof Plugins, PluginPart<unknown[]>[]> = { handlers: [], checkers: [], schedulers: [] };
  for (const file of files) {
    const log = (message: string, fields: Record<string, unknown> = {}) =>
      logger.log("info", message, { ...fields, plugin: file });
    try {
      const { plugin } = (await importFile(file)) as { plugin?: (helpers: object) => unknown };
      if (typeof plugin !== "function") throw new TypeError("it exports no function named plugin");
      const names = addParts(await plugin({ ...REQUEST_BUILDERS, log }), all);
      log("plugin loaded", { parts: names.join() });
    } catch (cause) {
      const advice = "fix it, or take it out of plugins";
      throw new RheaError("INVALID_CONFIG", `plugin ${file} cannot be loaded: ${thrownText(cause)}; ${advice}`, {
        cause,
      });
    }
  }
  return all;
}

/** Returns their names. */
function addParts(made: unknown, all: Record<string, PluginPart<unknown[]>[]>): string[] {
  const names: string[] = [];
  for (const [kind, parts] of Object.entries(Object(made) as Record<string, unknown>)) {
    const list = Object.hasOwn(all, kind) ? all[kind] : undefined;
    if (list === undefined) throw new TypeError(`it returns ${kind}, expected handlers, checkers or schedulers`);
    for (const [name, run] of Object.entries(Object(parts) as Record<string, unknown>)) {
      if (!NAME.test(name) || typeof run !== "function")
        throw new TypeError(`${kind}.${name} must be a function with a name such as my-rule, of up to 40 characters`);
      if (Object.values(all).some((others) => others.some((other) => other.name === name)))
        throw new TypeError(`the name ${name} is taken`);
      list.push({ name, run: run as PluginPart<unknown[]>["run"] });
      names.push(name);
    }
  }
  if (names.length === 0) throw new TypeError("it returns no handlers, checkers or schedulers");
  return names;
}
