/** The command line of `rhea` and `npm start`. */
import { RheaError } from "@rhea/common";
import { expandHome } from "@rhea/common/env-node";
import { Command, InvalidArgumentError, Option } from "commander";
import { parseArguments } from "../parse-arguments.js";
import { INSTALLED_COMMANDS, type CommandNames } from "../platforms/process/command-names.js";
import type { Programs } from "../platforms/process/platform-options.js";
import { PORT_BASE_RANGE, isPortBase } from "../platforms/process/port-base.js";

/** What differs between the installed `rhea` and `npm start` in a checkout. */
export interface Installation {
  readonly commands: CommandNames;
  readonly programs: Programs;
  /** The folder of the clone or the package. */
  readonly root: string;
  readonly defaultDataDir: string;
  /** Default: the built-in cluster, written to the data directory. */
  readonly defaultFile?: string;
}

/** The parsed command line; {@link localCommand} describes each option. */
export interface Options {
  /** Several only with `ephemeral`. */
  readonly files: readonly string[];
  /** What follows `--`, with `ephemeral`. */
  readonly command?: readonly [string, ...string[]];
  readonly dataDir: string;
  readonly portBase?: number;
  readonly gateway: boolean;
  readonly once?: true;
  readonly ephemeral?: true;
  readonly namespace?: string;
  readonly user?: string;
  readonly json?: true;
  readonly status?: true;
  readonly stop?: true;
  readonly reset?: true;
  readonly yes?: true;
  readonly moved?: true;
  readonly copied?: true;
}

/** Defines the command line, by default that of `rhea`. */
export function localCommand({
  commands = INSTALLED_COMMANDS,
  defaultDataDir = ".rhea",
  defaultFile = "a built-in cluster, written to DIR/rheacluster.yaml",
}: Partial<Installation> = {}): Command {
  return new Command(commands.startWithOptions)
    .description("Runs the cluster in FILE as local processes, and follows changes to FILE.")
    .usage("[options] [FILE...] [-- COMMAND...]")
    .argument(
      "[FILE...]",
      `a RheaCluster and its RheaKeyspaces (default: the last FILE of the data directory, else ${defaultFile}); with --ephemeral also a team's files and folders, with its RheaUsers and RheaData`,
    )
    .option("--data-dir <DIR>", "directory for the cluster's data, logs and settings", defaultDataDir)
    .addOption(
      new Option(
        "--port-base <N>",
        "first port: PD listens on N, the stores on N+10, N+20, ..., their etcd API on N+12, N+22, ... and the HTTP API on N+15; " +
          "raft uses N+1000, N+1010, ..., so keep the bases of two clusters 2000 apart " +
          "(default: the ports used last, else 7400, with etcd from 2379 and HTTP on 7480)",
      )
        .argParser(parsePortBase)
        .conflicts(["status", "stop", "reset"]),
    )
    .addOption(new Option("--no-gateway", "do not serve the HTTP API").conflicts(["status", "stop", "reset"]))
    .option("--once", "wait until Ready, print the table, and leave the cluster running")
    .addOption(
      new Option(
        "--ephemeral",
        "for tests: use a temporary directory and free ports, enforce the RheaUsers in FILE, and delete the data at the end; " +
          "run the COMMAND after -- and exit with its code, or else stop on a signal or when a pipe on stdin closes",
      ).conflicts(["portBase", "once", "status", "stop", "reset", "moved", "copied"]),
    )
    .option("--namespace <NAME>", "with --ephemeral: the namespace of the team's objects that name none")
    .option("--user <NAME>", "with --ephemeral: the RheaUser whose credentials COMMAND gets, if there are several")
    .addOption(
      new Option(
        "--json",
        "print only the addresses, as one line of JSON: when Ready, or with --status; events go to stderr",
      ).conflicts(["stop", "reset"]),
    )
    .option("--status", "print the state of the cluster")
    .option("--stop", "stop the cluster and keep its data")
    .option("--reset", "stop the cluster and delete its data")
    .option("--moved", "the data directory was moved here: resume it")
    .option("--copied", "the data directory is a copy: turn it into a separate cluster with a new id")
    .option("--yes", "answer yes to questions")
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
}

/**
 * Parses the arguments. Returns undefined after printing the help.
 *
 * @throws {RheaError} INVALID_ARGUMENT
 */
export function parseOptions(argv: readonly string[], installation: Partial<Installation>): Options | undefined {
  const command = localCommand(installation);
  for (const option of command.options.filter(({ required }) => required)) requireOneValue(command, option);
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  const isEphemeral = argv.slice(0, end).includes("--ephemeral");
  if (!parseArguments(command, argv.slice(0, isEphemeral ? end : undefined))) return undefined;
  const options = command.opts<Omit<Options, "files" | "command">>();
  const modes = [options.once, options.status, options.stop, options.reset].filter((flag) => flag === true);
  if (modes.length > 1) throw new RheaError("INVALID_ARGUMENT", "use only one of --once, --status, --stop, --reset");
  if (options.moved === true && options.copied === true)
    throw new RheaError("INVALID_ARGUMENT", "use only one of --moved, --copied");
  if (options.ephemeral === true && command.getOptionValueSource("dataDir") !== "default")
    throw new RheaError("INVALID_ARGUMENT", "use only one of --ephemeral, --data-dir");
  if (options.dataDir === "") throw new RheaError("INVALID_ARGUMENT", "--data-dir is empty: name a directory");
  if (command.args.includes("")) throw new RheaError("INVALID_ARGUMENT", "FILE is empty: name a file");
  const parsed = {
    ...options,
    dataDir: expandHome(options.dataDir),
    files: command.args.map((file) => expandHome(file)),
  };
  if (isEphemeral) return end === argv.length ? parsed : withCommand(parsed, argv.slice(end + 1));
  if (parsed.files.length > 1 || (options.namespace ?? options.user) !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "several files, a command, --namespace and --user need --ephemeral");
  return parsed;
}

function withCommand(options: Options, [program = "", ...args]: readonly string[]): Options {
  if (program === "") throw new RheaError("INVALID_ARGUMENT", "no command follows --: name one, or leave -- out");
  if (options.json === true) throw new RheaError("INVALID_ARGUMENT", "use only one of --json, a command");
  return { ...options, command: [program, ...args] };
}

function requireOneValue(command: Command, option: Option): void {
  const flag = `--${option.name()}`;
  let earlier: string | undefined;
  command.on(`option:${option.name()}`, (value: string) => {
    if ((earlier ??= value) !== value) throw new RheaError("INVALID_ARGUMENT", `${flag} is given more than once`);
  });
}

function parsePortBase(text: string): number {
  if (/^\d+$/.test(text) && isPortBase(Number(text))) return Number(text);
  throw new InvalidArgumentError(`Expected ${PORT_BASE_RANGE}`);
}
