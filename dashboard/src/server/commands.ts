/**
 * Builds the commands that the page offers for copying. The dashboard never runs them. Arguments can be keys that any
 * client has written, so every word with a special character is quoted for a POSIX shell.
 */
import { shellLine } from "@rhea/common";
import type { Command } from "../api.js";
import type { DashboardOptions } from "./options.js";

export type CommandBuilder = (label: string, ...args: readonly (string | number)[]) => Command;

export function commandBuilder(commandLine: DashboardOptions["commandLine"]): CommandBuilder {
  return (label, ...args) => ({ label, line: shellLine(commandLine(args.map(String))) });
}
