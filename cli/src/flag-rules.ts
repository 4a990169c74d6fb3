/** Rules for the flags of every command: none is dropped silently, and paths may start with `~`. */
import type { Command } from "commander";
import { RheaError } from "@rhea/common";

/**
 * Flags that select what a command works on. Two different values are refused, because the user probably wants both.
 */
const SELECTORS = new Set(["prefix", "start", "end", "file", "region", "peer", "group"]);
/** `kubectl rhea` puts these before the user's own flags, which override them. */
const OVERRIDABLE = new Set(["output", "timeout"]);
/** A flag or argument is a path if its placeholder has one of these names. */
const PATH_PLACEHOLDERS = ["path", "file", "dir"];

/**
 * Refuses a selector with two different values, and warns about any other flag whose earlier value is overridden. Call
 * it before parsing.
 */
export function checkRepeatedFlags(command: Command, warn: (message: string) => void): void {
  for (const option of command.options) {
    const name = option.name();
    if (!option.required || OVERRIDABLE.has(name)) continue;
    let earlier: string | undefined;
    command.on(`option:${name}`, (value: string) => {
      const isRepeatable = Array.isArray(command.getOptionValue(option.attributeName()));
      if (earlier !== undefined && earlier !== value && !isRepeatable) {
        const problem = `--${name} is given more than once`;
        if (SELECTORS.has(name))
          throw new RheaError("INVALID_ARGUMENT", `${problem}: run the command once for each value`);
        warn(`${problem}: only the last value is used`);
      }
      earlier = value;
    });
  }
}

/** Expands `~` in a parsed command's path flags and arguments. Shells do not do so in `--flag=~/path` or in quotes. */
export async function expandPaths(command: Command, cwd: string): Promise<void> {
  const expand = async (value: unknown): Promise<unknown> => {
    if (Array.isArray(value)) return Promise.all(value.map(expand));
    if (typeof value !== "string" || !value.startsWith("~")) return value;
    return (await import("@rhea/common/env-node")).expandHome(value, cwd);
  };
  for (const option of command.options) {
    const key = option.attributeName();
    const value: unknown = command.getOptionValue(key);
    // The source must stay, or a command that is printed as advice would lose the flag.
    if (value !== undefined && PATH_PLACEHOLDERS.some((name) => option.flags.endsWith(`<${name}>`)))
      command.setOptionValueWithSource(key, await expand(value), command.getOptionValueSource(key));
  }
  for (const [at, argument] of command.registeredArguments.entries())
    if (PATH_PLACEHOLDERS.includes(argument.name()))
      command.processedArgs[at] = await expand(command.processedArgs[at]);
}

/** The flags of `rheactl` that were given to choose a cluster or connect to it. */
function explicitConnectionFlags(program: Command): string[] {
  const names = ["pd", "stores", "cluster-file", "data-dir", "cluster-id", "ca-file", "cert-file", "key-file"];
  return program.options
    .filter((option) => names.includes(option.name()) && program.getOptionValue(option.attributeName()) !== undefined)
    .map((option) => `--${option.name()}`);
}

/**
 * Reports connection flags that the command will not use. Throws INVALID_ARGUMENT if it would reach another cluster
 * than they name.
 */
export function checkConnectionFlags(program: Command, isClusterFixed: boolean, warn: (message: string) => void): void {
  const given = explicitConnectionFlags(program);
  if (given.length === 0) return;
  if (isClusterFixed)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${given.join(", ")} cannot be used here: kubectl rhea connects to the cluster that you name`,
    );
  const [used, ...unused] = ["--pd", "--stores", "--cluster-file", "--data-dir"].filter((flag) => given.includes(flag));
  if (program.args[0] === "offline")
    warn(`${given.join(", ")}: not used, because offline commands connect to no cluster`);
  else if (program.args[0] === "backup" && program.args[1] !== "run")
    warn(`${given.join(", ")}: not used, because this command reads only the backup`);
  else if (unused.length > 0) warn(`${unused.join(", ")}: not used, because ${used} is given`);
}
