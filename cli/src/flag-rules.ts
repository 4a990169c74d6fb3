/**
 * Rules for the flags and arguments of every command: none is dropped silently, none is empty unless it is listed here,
 * and paths may start with `~`.
 */
import type { Command, Option } from "commander";
import { RheaError, refuseFlagsAsValues } from "@rhea/common";
import { durationMs } from "./commands/duration.js";

const RANGE = ["--prefix", "--start", "--end"];
/**
 * By command, the flags and arguments that may be empty. Any other empty one is refused, because it usually comes from
 * an unset variable. List one only if an empty value cannot make the command change or grant more.
 */
const MAY_BE_EMPTY: Readonly<Record<string, readonly string[]>> = {
  // Reads.
  scan: RANGE,
  export: RANGE,
  locks: RANGE,
  regions: RANGE,
  "backup scan": RANGE,
  watch: [...RANGE, "key|args"],
  ls: ["prefix"],
  du: ["prefix"],
  // Data.
  put: ["value"],
  append: ["value"],
  txn: ["operations"],
  execute: ["--args"],
  lock: ["command", "--context"],
  // They add a prefix of their own.
  bench: ["--prefix"],
  check: ["--prefix"],
  // These refuse it themselves, and say how to name all keys.
  del: RANGE,
  restore: ["--prefix", "--to-prefix"],
  "user add": ["--read", "--write"],
  "user set": ["--read", "--write"],
};
/**
 * They choose no data and no change, and an alias or wrapper sets them ahead of the user's own. The last one counts.
 */
const OVERRIDABLE = new Set(["--output", "--timeout"]);
/** What `kubectl rhea` passes on to `rheactl`, which checks it. */
const FORWARDED = "arguments";
/** A flag or argument is a path if its placeholder has one of these names. */
const PATH_PLACEHOLDERS = ["path", "file", "dir"];

const invalid = (message: string): RheaError => new RheaError("INVALID_ARGUMENT", message);

/** Without the program's own name, such as `user add`. */
export const pathOf = (command: Command): string =>
  command.parent === null ? "" : `${pathOf(command.parent)} ${command.name()}`.trim();

function refuseEmpty(command: Command, name: string, value: unknown): void {
  if (![value].flat().includes("") || name === FORWARDED || MAY_BE_EMPTY[pathOf(command)]?.includes(name)) return;
  throw invalid(`${name.startsWith("-") ? name : `the argument ${name}`} is empty: give it a value, or leave it out`);
}

/** The other flags with this placeholder take a point in time. */
export const takesDuration = (option: Option): boolean =>
  option.flags.endsWith("<time>") && !["at", "before", "since"].includes(option.name());

/**
 * Makes the command refuse an empty flag or argument, a duration without a unit, a flag with two different values, and
 * a flag with its negation. Call it before parsing `args`.
 */
export function checkFlags(command: Command, args: readonly string[], warn: (message: string) => void): void {
  // A key or a value may begin with two dashes.
  const isFlag = (value: string) => command.options.some(({ long }) => long === value.replace(/=.*/s, ""));
  refuseFlagsAsValues(command, args, "INVALID_ARGUMENT", isFlag);
  const given = new Map<string, { readonly option: Option; readonly value: string | undefined }>();
  for (const option of command.options) {
    const [flag, key] = [`--${option.name()}`, option.attributeName()];
    command.on(`option:${option.name()}`, (value: string | undefined) => {
      refuseEmpty(command, flag, value);
      if (takesDuration(option) && /^[\d.]+$/.test(value ?? "")) durationMs(value ?? "", flag, { minMs: 0 });
      const earlier = given.get(key) ?? { option, value };
      if (earlier.option !== option) throw invalid(`--${earlier.option.name()} and ${flag} are mutually exclusive`);
      given.set(key, { option, value });
      if (earlier.value === value || Array.isArray(command.getOptionValue(key))) return;
      const problem = `${flag} is given more than once`;
      if (!OVERRIDABLE.has(flag)) throw invalid(`${problem}: give it once, or run the command for each value`);
      warn(`${problem}: the last value overrides ${earlier.value ?? ""}`);
    });
  }
  command.hook("preAction", () => {
    for (const [at, argument] of command.registeredArguments.entries())
      refuseEmpty(command, argument.name(), command.processedArgs[at]);
  });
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
  names.push("gateway-url", "token-file", "user");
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
