/** How the user invokes Rhea's commands, for hints and error messages. */
import { shellLine } from "@rhea/common";
export interface CommandNames {
  readonly start: string;
  /** The form of `start` that options can follow. */
  readonly startWithOptions: string;
  readonly rheactl: string;
}

export const CHECKOUT_COMMANDS: CommandNames = {
  start: "npm start",
  startWithOptions: "npm start --",
  rheactl: "./rheactl",
};

export const INSTALLED_COMMANDS: CommandNames = { start: "rhea", startWithOptions: "rhea", rheactl: "rheactl" };

/** Returns the launcher's command line with these arguments, ready to paste into a POSIX shell. */
export function startCommand(names: CommandNames, ...args: readonly string[]): string {
  return args.length === 0 ? names.start : `${names.startWithOptions} ${shellLine(args)}`;
}

/** As {@link startCommand}, for `rheactl`. */
export function rheactlCommand(names: CommandNames, ...args: readonly string[]): string {
  return `${names.rheactl} ${shellLine(args)}`.trimEnd();
}
