/** What the command lines of `rheactl` and `kubectl rhea` have in common: options, error output and exit codes. */
import { createRequire } from "node:module";
import { Command, CommanderError, Option } from "commander";
import { ERROR_CODES, RheaError } from "@rhea/common";
import type { CliEnvironment } from "./environment.js";

/** Thrown to end with this exit code and no message: that of a program which has spoken for itself. */
export class ExitStatus extends Error {
  readonly code: number;

  constructor(code: number) {
    super(`exit code ${code}`);
    this.code = code;
  }
}

export function createProgram(name: string, description: string): Command {
  const { version } = createRequire(import.meta.url)("../package.json") as { version: string };
  return new Command(name).description(description).version(version).helpCommand(false);
}

export function outputOption(): Option {
  return new Option("-o, --output <format>", "output format").choices(["table", "json"]).default("table");
}

function withChildren(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withChildren)];
}

/** Prints an error as one line, and returns its exit code. */
export function fail({ stderr }: CliEnvironment, error: RheaError): number {
  stderr.write(`error ${error.code}: ${error.message.replace(/\s*\n\s*/g, "; ")}\n`);
  return ERROR_CODES[error.code].exit;
}

/** Runs one command line (without the program's own name) and returns the exit code. Never throws. */
export async function runProgram(program: Command, args: readonly string[], cli: CliEnvironment): Promise<number> {
  let help = "";
  for (const command of withChildren(program)) {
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
    if (!(thrown instanceof CommanderError)) return fail(cli, RheaError.from(thrown));
    if (thrown.exitCode === 0) return 0;
    if (thrown.code === "commander.help") {
      cli.stderr.write(help);
      return ERROR_CODES.INVALID_ARGUMENT.exit;
    }
    const advice = `see ${program.name().replace("-", " ")} --help`;
    const what = thrown.message.replace(/^error: |\.$/g, "").replace("\n(Did", " (did");
    return fail(cli, new RheaError("INVALID_ARGUMENT", `${what}: ${advice}`));
  }
}
