/** What the command lines of `rheactl` and `kubectl rhea` have in common: options, error output and exit codes. */
import { Command, CommanderError, Option } from "commander";
import { ERROR_CODES, RheaError, VERSION } from "@rhea/common";
import { COMPLETE, renderCandidates } from "./completion/candidates.js";
import type { CliEnvironment } from "./environment.js";
import { checkFlags, expandPaths } from "./flag-rules.js";
import { warn } from "./diagnostics.js";
import { OUTPUT_FORMATS, renderRecord, type OutputFormat } from "./output.js";

/** Thrown to exit with this code and no message, for example with a child process's code. */
export class ExitStatus extends Error {
  readonly code: number;

  constructor(code: number) {
    super(`exit code ${code}`);
    this.code = code;
  }
}

export function createProgram(name: string, description: string): Command {
  return new Command(name).description(description).version(VERSION).helpCommand(false);
}

export function outputOption(format: OutputFormat = "table"): Option {
  return new Option("-o, --output <format>", "output format").choices(OUTPUT_FORMATS).default(format);
}

export function withChildren(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withChildren)];
}

/** Finds the requested output format without parsing the whole command line, so that parse errors use it too. */
function formatIn(args: readonly string[], { defaults }: Pick<CliEnvironment, "defaults">): OutputFormat {
  let format = defaults?.output ?? "table";
  for (const [at, word] of args.entries()) {
    if (word === "--") break;
    const value = word === "-o" || word === "--output" ? args[at + 1] : /^(?:-o|--output=)(.+)/.exec(word)?.[1];
    format = OUTPUT_FORMATS.find((known) => known === value) ?? format;
  }
  return format;
}

/**
 * Prints an error as one line, or as a record in the format that the command line `args` asks for. Returns its exit
 * code. The operator parses the form `error CODE: message` in the output of a failed backup or restore job.
 */
export function fail(
  cli: Pick<CliEnvironment, "stderr" | "defaults">,
  error: RheaError,
  args: readonly string[] = [],
): number {
  const { code, retryable, details } = error;
  const message = error.message.replace(/\s*\n\s*/g, "; ");
  const exitCode = ERROR_CODES[code].exit;
  const format = formatIn(args, cli);
  const record = { error: { code, message, exitCode, retryable, maybeApplied: details.maybeApplied } };
  cli.stderr.write(`${format === "table" ? `error ${code}: ${message}` : renderRecord(format, record)}\n`);
  return exitCode;
}

/** `put KEY VALUE --version V` would print the program's version and exit with 0, as if it had written. */
function refuseVersionAsCondition(args: readonly string[]): void {
  const words = args.includes("--") ? args.slice(0, args.indexOf("--")) : args;
  const at = words.slice(0, -1).indexOf("--version");
  if (at > 0 && words.slice(0, at).some((word) => ["put", "del", "append", "txn"].includes(word)))
    throw new RheaError("INVALID_ARGUMENT", "--version is not a condition: use put or del with --if-version");
}

/** Runs one command line (without the program's own name) and returns the exit code. Never throws. */
export async function runProgram(program: Command, args: readonly string[], cli: CliEnvironment): Promise<number> {
  if (args[0] === COMPLETE) {
    cli.stdout.write(renderCandidates(program, args.slice(1)));
    return 0;
  }
  let help = "";
  for (const command of withChildren(program)) {
    checkFlags(command, args, (message) => warn({ cli, output: formatIn(args, cli) }, message));
    command.hook("preAction", () => expandPaths(command, cli.cwd));
    command.exitOverride().configureOutput({
      writeOut: (text) => cli.stdout.write(text),
      writeErr: (text) => (help = text), // of a group without its command; errors are printed below, in our form
    });
  }
  try {
    refuseVersionAsCondition(args);
    await program.parseAsync(args, { from: "user" });
    return 0;
  } catch (thrown) {
    if (thrown instanceof ExitStatus) return thrown.code;
    if (!(thrown instanceof CommanderError)) return fail(cli, RheaError.from(thrown), args);
    if (thrown.exitCode === 0) return 0;
    const isGroup = thrown.code === "commander.help";
    if (isGroup && formatIn(args, cli) === "table") {
      cli.stderr.write(help);
      return ERROR_CODES.INVALID_ARGUMENT.exit;
    }
    const advice = `see ${program.name().replace("-", " ")} --help`;
    const what = isGroup
      ? "a command is missing"
      : thrown.message.replace(/^error: |\.$/g, "").replace("\n(Did", " (did");
    return fail(cli, new RheaError("INVALID_ARGUMENT", `${what}: ${advice}`), args);
  }
}
