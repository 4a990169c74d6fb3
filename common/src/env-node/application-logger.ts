/** Adapts an application's logger, such as `console`, winston or pino, to the {@link Logger} that Rhea writes to. */
import { RheaError } from "../errors.js";
import { LEVEL_ORDER, type Logger, type LogLevel } from "../logger.js";

type Fields = Readonly<Record<string, unknown>>;

/** A logger with a method for each level, such as `console` and those of winston and pino. */
export interface LevelLogger {
  /** Writes a failure. */
  error(message: string): unknown;
  /** Writes a warning. */
  warn(message: string): unknown;
  /** Writes a normal event. */
  info(message: string): unknown;
  /** Writes a detail. */
  debug(message: string): unknown;
}

/** Any of the supported loggers. */
type Target = Partial<Logger & Record<LogLevel, (...args: unknown[]) => unknown>> & {
  isLevelEnabled?(level: LogLevel): boolean;
};

const LEVELS = Object.keys(LEVEL_ORDER) as LogLevel[];

/**
 * Returns a {@link Logger} that writes to `logger`. Lines less severe than `level` are dropped; by default, the logger
 * decides if it has levels, as winston and pino do, and otherwise gets warnings and errors. A {@link Logger} always
 * decides itself. If the logger throws, the line is lost and the first such error becomes a process warning.
 *
 * @throws RheaError INVALID_CONFIG naming the methods that the logger lacks.
 */
export function adaptLogger(logger: Logger | LevelLogger, level?: LogLevel): Logger {
  const target = Object(logger) as Target;
  let hasWarned = false;
  const onError = (thrown: unknown): void => {
    if (!hasWarned) process.emitWarning(`the logger failed: ${RheaError.from(thrown).message}`, "RheaWarning");
    hasWarned = true;
  };
  if (["log", "isEnabled", "child"].every((name) => hasMethod(target, name))) return guarded(logger as Logger, onError);
  const limit = LEVEL_ORDER[level ?? (hasMethod(target, "isLevelEnabled") ? "debug" : "warn")];
  const isEnabled = (at: LogLevel): boolean => LEVEL_ORDER[at] <= limit && target.isLevelEnabled?.(at) !== false;
  const write = writerOf(target);
  const withFields = (bound: Fields): Logger => ({
    isEnabled,
    log: (at, message, fields) => {
      if (isEnabled(at)) write(at, message, { ...bound, ...fields });
    },
    child: (fields) => withFields({ ...bound, ...fields }),
  });
  return guarded(withFields({}), onError);
}

function hasMethod(target: object, name: string): boolean {
  return typeof Reflect.get(target, name) === "function";
}

function writerOf(target: Target): (level: LogLevel, message: string, fields: Fields) => unknown {
  const missing = LEVELS.filter((level) => !hasMethod(target, level));
  if (missing.length === LEVELS.length && hasMethod(target, "log")) return (...line) => target.log?.(...line);
  if (missing.length > 0) {
    const wanted = `pass console, a winston or pino logger, or an object with the methods ${LEVELS.join(", ")}`;
    throw new RheaError("INVALID_CONFIG", `logger has no method ${missing.join(", ")}: ${wanted}`);
  }
  // pino, known by `bindings`, takes the fields first.
  if (hasMethod(target, "bindings")) return (level, message, fields) => target[level]?.(fields, message);
  return (level, message, fields) => {
    if (Object.keys(fields).length === 0) return target[level]?.(message);
    // Before a second argument, console and winston would take the message for a format string.
    // oxlint-disable-next-line rhea/no-message-matching -- a logger may take it for a format string
    if (message.includes("%")) return target[level]?.(`${message} ${JSON.stringify(fields)}`);
    return target[level]?.(message, fields);
  };
}

/** Raft logs in the middle of its steps, where an exception would stop the node. */
function guarded(logger: Logger, onError: (thrown: unknown) => void): Logger {
  const attempt = <T>(call: () => T, fallback: T): T => {
    try {
      return call();
    } catch (thrown) {
      onError(thrown);
      return fallback;
    }
  };
  return {
    isEnabled: (level) => attempt(() => logger.isEnabled(level), false),
    log: (...line) => attempt(() => logger.log(...line), undefined),
    child: (fields) =>
      guarded(
        attempt(() => logger.child(fields), logger),
        onError,
      ),
  };
}
