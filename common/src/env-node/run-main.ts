/** The entry-point wrapper of Rhea's servers and the operator's programs: signals, exit codes and fatal errors. */
import { errorToJson } from "../error-json.js";
import { ERROR_CODES, RheaError } from "../errors.js";
import { VERSION } from "../version.js";
import { writeError } from "../write-error.js";
import { guardSignals } from "./signals.js";

/** One Ctrl-C arrives twice under npm: from the terminal, and passed on. */
const SAME_SIGNAL_MS = 1_000;

export interface MainContext {
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /**
   * Resolves with the reason at SIGTERM or SIGINT. Another signal, a second later or more, ends the process at once.
   */
  readonly shutdown: Promise<string>;
  /** The umask with which the process was started, for a command that it runs on the user's behalf. */
  readonly callerUmask: number;
  /**
   * Ends the process with the error's exit code: at once, without waiting for anything (a failed disk must not be used
   * again).
   */
  fail(error: RheaError): never;
}

function printFatalError(name: string, error: RheaError): void {
  process.stderr.write(`${name}: ${error.code}: ${error.message}\n`);
  if (process.env["RHEA_DEBUG"] !== undefined) process.stderr.write(`${errorToJson(error)}\n${error.stack ?? ""}\n`);
  else if (error.code === "INTERNAL") process.stderr.write(`${error.stack ?? ""}\n`);
}

/**
 * Runs a process's main and exits with 0, or with the exit code of the error it throws (the error table). With the
 * sole argument `--version` it prints the version instead. Among others, before any `--`, that is an error.
 */
export function runMain(name: string, main: (context: MainContext) => Promise<void>): void {
  guardSignals();
  if (process.argv.find((word) => word === "--version" || word === "--") === "--version") {
    if (process.argv.length === 3) process.stdout.write(`${VERSION}\n`);
    else {
      printFatalError(
        name,
        new RheaError("INVALID_ARGUMENT", "--version takes no other arguments, so nothing was done"),
      );
      process.exitCode = ERROR_CODES.INVALID_ARGUMENT.exit;
    }
    return;
  }
  // All files are private to the process's user, including those that libraries create.
  const callerUmask = process.umask(0o077);
  const fail = (error: RheaError): never => {
    printFatalError(name, error);
    process.exit(ERROR_CODES[error.code].exit);
  };
  const shutdown = new Promise<string>((resolve) => {
    let firstMs: number | undefined;
    const onSignal = (signal: string): void => {
      firstMs ??= performance.now();
      if (performance.now() - firstMs >= SAME_SIGNAL_MS) process.exit(130);
      resolve(signal);
    };
    process.on("SIGTERM", onSignal);
    process.on("SIGINT", onSignal);
  });
  const failWith = (thrown: unknown): never => fail(writeError("writing", thrown));
  process.on("uncaughtException", failWith);
  process.on("unhandledRejection", failWith);
  main({ argv: process.argv.slice(2), env: process.env, shutdown, callerUmask, fail }).then(
    () => process.exit(0),
    failWith,
  );
}
