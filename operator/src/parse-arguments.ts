import { RheaError, refuseFlagsAsValues } from "@rhea/common";
import { CommanderError, type Command } from "commander";

/** Returns false after printing the help. The command needs `exitOverride`. Throws INVALID_ARGUMENT. */
export function parseArguments(command: Command, args: readonly string[]): boolean {
  refuseFlagsAsValues(command, args, "INVALID_ARGUMENT");
  try {
    command.parse(args, { from: "user" });
    return true;
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) return false;
    throw new RheaError("INVALID_ARGUMENT", `${error.message.replace(/^error: /, "")}: see ${command.name()} --help`);
  }
}
