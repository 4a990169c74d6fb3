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
  return new Command(name).description(description).helpCommand(false);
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

/**
 * The parser would find the program's `--version` anywhere, print a number and exit with 0. After a command, the flag
 * is therefore that command's own, or unknown.
 */
function offerVersion(program: Command, args: readonly string[]): void {
  const takesValue = (word: string | undefined): boolean =>
    program.options.some(({ required, long, short }) => required && word !== undefined && [long, short].includes(word));
  const hasCommand = args.some((word, at) => !word.startsWith("-") && !takesValue(args[at - 1]));
  if (!hasCommand) program.version(VERSION);
}

/** Runs one command line (without the program's own name) and returns the exit code. Never throws. */
export async function runProgram(program: Command, args: readonly string[], cli: CliEnvironment): Promise<number> {
  if (args[0] === COMPLETE) {
    cli.stdout.write(renderCandidates(program, args.slice(1)));
    return 0;
  }
  offerVersion(program, args);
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
