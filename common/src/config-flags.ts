/** The command line of a process, whose flags are the keys of its configuration. */
import type { Command } from "commander";
import { loadCommander } from "../lazy/commander.cjs";
import type { ConfigKey } from "./config-key.js";
import { RheaError } from "./errors.js";

type Keys = Readonly<Record<string, ConfigKey>>;

const RULES =
  "Each flag can also be set in the environment or the file: --data-dir as RHEA_DATA_DIR or dataDir.\n" +
  "Times in ms also take a duration (1h30m), and numbers of bytes a size (1.5Gi). Paths may start with ~/.";

/** `raft.tickMs` -> `--raft.tick-ms`. */
export function flagName(key: string): string {
  return `--${key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** A part of commander's `Command`, which is an ES module that the CommonJS declarations cannot import. */
interface FlagParser {
  readonly options: readonly { readonly required: boolean; name(): string }[];
  on(event: string, listener: (value: string) => void): unknown;
}

/**
 * Makes the command refuse a flag as the value of another. After `--flag $UNSET` the parser takes it for one, which
 * would drop a `--dry-run`, for example. `--flag=--value` is accepted. Call it before parsing `args`.
 */
export function refuseFlagsAsValues(
  command: FlagParser,
  args: readonly string[],
  code: "INVALID_ARGUMENT" | "INVALID_CONFIG",
  isFlag = (value: string): boolean => value.startsWith("--"),
): void {
  for (const option of command.options.filter(({ required }) => required))
    command.on(`option:${option.name()}`, (value: string) => {
      const flag = `--${option.name()}`;
      if (isFlag(value) && !args.includes(`${flag}=${value}`))
        throw new RheaError(code, `${flag} has no value before ${value}: give one, or write ${flag}=${value}`);
    });
}

/**
 * A later flag overrides an earlier one, as it does the file and the environment. A list's second flag is refused,
 * because it is meant to add.
 */
function valueCheck(flag: string, { type }: ConfigKey): () => void {
  let isGiven = false;
  return () => {
    if (isGiven && (type === "strings" || type === "map"))
      throw new RheaError("INVALID_CONFIG", `${flag} is given more than once: give one list, with commas`);
    isGiven = true;
  };
}

function commandOf(keys: Keys): Command {
  const command = new (loadCommander().Command)()
    .description(RULES)
    .option("--config <file>", "YAML file; the environment and flags override it")
    .helpOption(false)
    .configureOutput({ writeErr: () => undefined })
    .exitOverride(({ message }) => {
      throw new RheaError("INVALID_CONFIG", `${message.replace(/^error: /, "").replace("\n", " ")}; see --help`);
    });
  for (const [name, key] of Object.entries(keys)) {
    const preset = key.default === undefined ? "" : ` (default ${JSON.stringify(key.default)})`;
    const value = key.type === "boolean" ? "[true|false]" : "<value>";
    command.option(`${flagName(name)} ${value}`, key.doc + (key.required === true ? " (required)" : preset));
    command.on(`option:${flagName(name).slice(2)}`, valueCheck(flagName(name), key));
  }
  return command;
}

/** The text of `--help`. */
export const describeFlags = (program: string, keys: Keys): string => commandOf(keys).name(program).helpInformation();

/** The text of each flag by its dotted key, and of `--config` as `config`. Throws INVALID_CONFIG. */
export function parseFlags(keys: Keys, argv: readonly string[]): Map<string, string> {
  if (argv.length === 0) return new Map();
  const command = commandOf(keys);
  refuseFlagsAsValues(command, argv, "INVALID_CONFIG");
  const values = command.parse(argv, { from: "user" }).opts<Record<string, string | true>>();
  return new Map(Object.entries(values).map(([name, value]) => [name, String(value)]));
}
