/** The logging interface. Real processes implement it with winston; tests and the simulator pass their own. */

/** In order of decreasing severity. */
export type LogLevel = "error" | "warn" | "info" | "debug";

export const LEVEL_ORDER: Readonly<Record<LogLevel, number>> = { error: 0, warn: 1, info: 2, debug: 3 };

/** Structured logger. Fields are small values: ids, counts, codes. Nothing is logged per message on the raft path. */
export interface Logger {
  /** True if a line of this level would be written: guard expensive fields with it. */
  isEnabled(level: LogLevel): boolean;
  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void;
  /** A logger that adds `fields` to each line. */
  child(fields: Readonly<Record<string, unknown>>): Logger;
}

export const silentLogger: Logger = {
  isEnabled: () => false,
  log: () => undefined,
  child: () => silentLogger,
};
