/** Runs the command that follows `--`. */
import { constants } from "node:os";
import { RheaError, systemErrorCode } from "@rhea/common";
import { GRACE_MS, Job, USER_SIGNALS, onSignals } from "@rhea/common/env-node";

/** They would point `rheactl` at another cluster, or give it other credentials. */
const RIVAL_VARIABLES = /^RHEA_(PD|CLUSTER_FILE|CLUSTER_ID|CA_FILE|CERT_FILE|KEY_FILE|USER|TOKEN_FILE)$/;

interface CommandOptions {
  readonly variables: Readonly<Record<string, string>>;
  readonly umask: number;
  /** Resolves with a signal's name, or another reason to stop. */
  readonly stopRequested: Promise<string>;
}

const signalOf = (reason: string) => (reason in constants.signals ? reason : "SIGTERM") as NodeJS.Signals;

/** The exit code that a shell reports for a process that was stopped for this reason. */
export const exitCodeAfter = (reason: string): number => 128 + constants.signals[signalOf(reason)];

/**
 * Resolves with the command's exit code, which is 127 or 126 if it cannot be started, as in a shell. All that it has
 * started is killed at its end, since the cluster ends too. On a terminal it stays in our session, for job control.
 */
export async function runUserCommand(
  command: readonly string[],
  { variables, umask, stopRequested }: CommandOptions,
): Promise<number> {
  const detached = !process.stdin.isTTY;
  const inherited = Object.entries(process.env).filter(([name]) => !RIVAL_VARIABLES.test(name));
  const env = { ...Object.fromEntries(inherited), ...variables };
  const ownUmask = process.umask(umask);
  using job = new Job(command, { stdio: "inherit", env, detached, isGuarded: true });
  process.umask(ownUmask);
  using _signals = onSignals(USER_SIGNALS, (name) => job.child.kill(name));
  try {
    const reason = await Promise.race([stopRequested, job.exitCode]);
    if (typeof reason === "number") return reason;
    if (detached) job.signal(signalOf(reason));
    else if (reason !== "SIGINT") job.child.kill(signalOf(reason)); // a terminal has sent its Ctrl-C itself
    const code = await job.exitCode;
    await job.drain(GRACE_MS);
    return code;
  } catch (thrown) {
    const { message, cause } = RheaError.from(thrown);
    process.stderr.write(`rhea: ${message}\n`);
    return systemErrorCode(cause) === "ENOENT" ? 127 : 126;
  } finally {
    job.kill();
  }
}
