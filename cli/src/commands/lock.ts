/** `rheactl lock NAME -- COMMAND`: runs a command while it holds a lock, and kills it when the lease is lost. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants, hostname } from "node:os";
import type { Writable } from "node:stream";
import { RheaError } from "@rhea/common";
import type { Lock } from "@rhea/client";
import { ExitStatus } from "../command-line.js";
import { warn } from "../diagnostics.js";
import type { CommandContext } from "./context.js";
import { durationMs } from "./duration.js";

interface LockFlags {
  readonly lease: string;
  readonly wait?: string;
  readonly context?: string;
}

/** The command has a session of its own, so the terminal's signals reach it only through us. */
const FORWARDED_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const;

/** Ends with the command's exit code. Throws LOCK_HELD, LOCK_LOST. */
export async function lock(context: CommandContext, name: string, command: string[], flags: LockFlags): Promise<void> {
  const leaseMs = durationMs(flags.lease, "--lease");
  const timeoutMs = flags.wait === undefined ? undefined : durationMs(flags.wait, "--wait", { minMs: 0 });
  const held = (await context.client()).lock(name, { leaseMs });
  await held.lock({ timeoutMs, context: flags.context ?? `${hostname()}, pid ${process.pid}` });
  let code: number;
  try {
    code = await runWithLock(held, command, context.cli.env);
    if (!held.isHeld) throw RheaError.from(held.signal.reason);
  } finally {
    // The command has already run, so a failed unlock must not replace its exit code.
    const onFailed = (error: unknown) =>
      warn(context, `warning: the lock is free only when its lease ends: ${RheaError.from(error).message}`);
    if (held.isHeld) await held.unlock().catch(onFailed);
  }
  if (code !== 0) throw new ExitStatus(code);
}

/** Gives the exit code as a shell would. */
async function runWithLock(
  held: Lock,
  [program = "", ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<number> {
  const { signal } = held;
  signal.throwIfAborted();
  let group: number | undefined = undefined;
  const send = (name: NodeJS.Signals): void => {
    try {
      if (group !== undefined) process.kill(-group, name);
    } catch {
      // The process group has already exited.
    }
  };
  // Kill without a grace period, because any cleanup would run without the lock.
  const kill = (): void => send("SIGKILL");
  // Ignore Ctrl-Z: a suspended rheactl could neither renew the lease nor kill the command.
  const ignoreSuspend = (): void => undefined;
  signal.addEventListener("abort", kill);
  for (const name of FORWARDED_SIGNALS) process.on(name, send);
  process.on("SIGTSTP", ignoreSuspend);
  const watchdog = startWatchdog();
  try {
    const variables = { ...env, RHEA_FENCING_TOKEN: String(held.fencingToken) };
    // The command gets its own process group, so that its children are killed with it.
    const child = spawn(program, args, { stdio: "inherit", detached: true, env: variables });
    group = child.pid;
    if (group !== undefined) watchdog.write(`${group}\n`);
    const [code, exitSignal] = (await once(child, "exit")) as [number, null] | [null, NodeJS.Signals];
    // Kill the command's background processes, which would otherwise continue without the lock.
    kill();
    return exitSignal === null ? code : 128 + constants.signals[exitSignal];
  } catch (cause) {
    const why = RheaError.from(cause).message;
    throw new RheaError("INVALID_ARGUMENT", `cannot run ${JSON.stringify(program)}: ${why}`, { cause });
  } finally {
    watchdog.end(group === undefined ? "" : "done\n");
    signal.removeEventListener("abort", kill);
    for (const name of FORWARDED_SIGNALS) process.off(name, send);
    process.off("SIGTSTP", ignoreSuspend);
  }
}

/**
 * Starts a shell that reads a process group id, and kills that group unless a second line follows: if this process
 * dies, the pipe closes. It is slow to start, so it starts before the command. Without a shell there is no watchdog.
 */
function startWatchdog(): Writable {
  const script = 'read -r group && { read -r _ || kill -s KILL -- "-$group"; }';
  const shell = spawn("/bin/sh", ["-c", script], { stdio: ["pipe", "ignore", "ignore"], detached: true });
  const ignore = (): void => undefined;
  return shell.on("error", ignore).stdin.on("error", ignore);
}
