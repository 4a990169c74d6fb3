/** Logging through winston: one line per entry, to standard error or a file. */
import type * as Winston from "winston";
import { loadWinston } from "../../lazy/winston.cjs";
import { LEVEL_ORDER, type Logger, type LogLevel } from "../logger.js";

/** A process's logger, whose level can change while it runs. */
export interface ProcessLogger extends Logger {
  /** Sets the level, of all its children too. */
  setLevel(level: LogLevel): void;
}

/** Makes a process's logger. Lines: time, level, name, message, fields as JSON. Default: level info, standard error. */
export function createLogger(options: {
  readonly name: string;
  readonly level?: LogLevel;
  readonly file?: string;
}): ProcessLogger {
  // Loaded when the first logger is made: command line tools make none and start faster.
  const winston = loadWinston();
  const level = options.level ?? "info";
  const line = winston.format.printf(({ timestamp, level: at, message, ...fields }) => {
    const extra = Object.keys(fields).length === 0 ? "" : ` ${JSON.stringify(fields)}`;
    // Fields must come last. They can name users and keys, so the operator drops lines that end in `}` before it copies
    // a failed gateway's output into the cluster's status.
    return `${String(timestamp)} ${at.padEnd(5)} ${options.name} ${String(message)}${extra}`;
  });
  /* oxlint-disable typescript/no-unsafe-class-instance-assignment -- winston declares its transports twice */
  const sink: Winston.transport =
    options.file === undefined
      ? new winston.transports.Console({ stderrLevels: Object.keys(LEVEL_ORDER) })
      : new winston.transports.File({ filename: options.file });
  /* oxlint-enable typescript/no-unsafe-class-instance-assignment */
  const root = winston.createLogger({
    // `wrap` filters by level, because winston spends microseconds even on a suppressed line.
    level: "debug",
    format: winston.format.combine(winston.format.timestamp(), line),
    transports: [sink],
  });
  const limit = { value: LEVEL_ORDER[level] };
  return { ...wrap(root, limit), setLevel: (at) => (limit.value = LEVEL_ORDER[at]) };
}

function wrap(target: Winston.Logger, limit: { readonly value: number }): Logger {
  return {
    isEnabled: (at) => LEVEL_ORDER[at] <= limit.value,
    log: (at, message, fields) => {
      if (LEVEL_ORDER[at] <= limit.value) target.log(at, message, fields ?? {});
    },
    child: (fields) => wrap(target.child(fields), limit),
  };
}
