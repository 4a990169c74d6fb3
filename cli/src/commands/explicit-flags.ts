/** Rebuilds a parsed command line, to pass it on or to print it. */
import type { Command } from "commander";

/**
 * The flags that the user gave to this command, each as one word. `kubectl rhea recover` parses them again, so a
 * repeatable flag, whose values are joined here, would not survive.
 */
export function explicitFlags(command: Command | null): string[] {
  if (command === null) return [];
  return command.options.flatMap((option) => {
    const key = option.attributeName();
    if (command.getOptionValueSource(key) !== "cli") return [];
    const value: unknown = command.getOptionValue(key);
    if (typeof value === "boolean") return value === option.negate ? [] : `--${option.name()}`;
    return `--${option.name()}=${String(value)}`;
  });
}
