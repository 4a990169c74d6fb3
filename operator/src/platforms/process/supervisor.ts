/** Runs the operating system processes of a local cluster, and tracks their exits. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { RheaError, type Clock } from "@rhea/common";
import type { ProcessState } from "../../plan/index.js";
import { isRunning, startTokenOf, type ProcessIdentity } from "./process-identity.js";
import type { Watchdog } from "./watchdog.js";

/** A process that runs this long is no longer in a crash loop. */
const STABLE_RUN_MS = 30_000;
const POLL_MS = 100;

/** How to start a process. */
export interface Command {
  /** Run with this process's Node executable. */
  readonly script: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Gets standard output and error, appended. */
  readonly logFile: string;
}

/**
 * Invariant: `identity` is set exactly while `state` is running or stopping. `failures` and `failingSinceMs` describe
 * the current crash loop: they survive a restart, and are reset by `stop` or a run of STABLE_RUN_MS.
 */
interface Entry {
  state: ProcessState;
  identity: ProcessIdentity | undefined;
  /** A child reports its exit code. Adopted processes are polled. */
  isChild: boolean;
  failures: number;
  failingSinceMs: number | undefined;
  readonly waiters: (() => void)[];
}

const STOPPED = { state: { kind: "stopped" }, failures: 0, failingSinceMs: undefined } as const;

/**
 * Starts, monitors and stops a local cluster's processes by name. The planner decides on restarts. `onEnd` is called
 * after every unexpected exit.
 */
export class Supervisor {
  readonly #clock: Clock;
  readonly #onEnd: (name: string, state: ProcessState) => void;
  readonly #entries = new Map<string, Entry>();
  readonly #poll: NodeJS.Timeout;
  readonly #watchdog: Watchdog | undefined;

  constructor(clock: Clock, onEnd: (name: string, state: ProcessState) => void, watchdog?: Watchdog) {
    this.#watchdog = watchdog;
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#poll = setInterval(() => {
      for (const [name, entry] of this.#entries) {
        if (entry.identity !== undefined && !entry.isChild && !isRunning(entry.identity))
          this.#ended(name, entry, null, null);
      }
    }, POLL_MS);
  }

  /** An unknown name counts as stopped. */
  state(name: string): ProcessState {
    const entry = this.#entries.get(name);
    if (entry === undefined) return { kind: "stopped" };
    const { state, failingSinceMs } = entry;
    if (state.kind !== "running" || failingSinceMs === undefined) return state;
    return this.#clock.monotonicMs() - state.sinceMs >= STABLE_RUN_MS ? state : { ...state, failingSinceMs };
  }

  /**
   * Undefined once the process is gone. For an adopted process it is the object given to `adopt`, not a copy: the
   * platform uses it as a map key to remember which processes run another build.
   */
  identity(name: string): ProcessIdentity | undefined {
    return this.#entries.get(name)?.identity;
  }

  /**
   * Starts a process that outlives this one, unless the watchdog kills it. Does nothing if it runs.
   *
   * @throws {RheaError} UNAVAILABLE if it cannot even be started
   */
  async start(name: string, command: Command): Promise<ProcessIdentity> {
    const entry = this.#entryOf(name);
    if (entry.identity !== undefined) return entry.identity;
    const identity = await spawnDetached(name, command, (code, signal) => this.#ended(name, entry, code, signal));
    this.#running(entry, identity, true, this.#clock.monotonicMs());
    return identity;
  }

  /** Takes over a process that an earlier operator started `ageMs` ago. Returns false if it is gone. */
  adopt(name: string, identity: ProcessIdentity, ageMs: number): boolean {
    if (!isRunning(identity)) return false;
    this.#running(this.#entryOf(name), identity, false, this.#clock.monotonicMs() - Math.max(0, ageMs));
    return true;
  }

  /** Asks a process to stop and kills it after `graceMs`; resolves when it is gone. */
  async stop(name: string, graceMs: number): Promise<void> {
    const entry = this.#entryOf(name);
    if (entry.identity === undefined) {
      Object.assign(entry, STOPPED);
      return;
    }
    const { identity } = entry;
    const gone = new Promise<void>((resolve) => entry.waiters.push(resolve));
    if (entry.state.kind !== "stopping") {
      entry.state = { kind: "stopping", sinceMs: this.#clock.monotonicMs() };
      signalIfRunning(identity, "SIGTERM");
    }
    const timer = setTimeout(() => signalIfRunning(identity, "SIGKILL"), graceMs);
    await gone;
    clearTimeout(timer);
  }

  /** Sends a signal. Unlike with `stop`, a resulting exit counts as a failure. */
  kill(name: string, signal: NodeJS.Signals): void {
    const identity = this.#entries.get(name)?.identity;
    if (identity !== undefined) signalIfRunning(identity, signal);
  }

  /** Forgets everything about a name that does not run. */
  forget(name: string): void {
    if (this.#entries.get(name)?.identity === undefined) this.#entries.delete(name);
  }

  /** Stops watching; processes run on. */
  close(): void {
    clearInterval(this.#poll);
    this.#watchdog?.close();
  }

  #updateWatchdog(): void {
    this.#watchdog?.watch([...this.#entries.values()].flatMap(({ identity }) => identity?.pid ?? []));
  }

  #entryOf(name: string): Entry {
    const entry = this.#entries.get(name) ?? { ...STOPPED, identity: undefined, isChild: false, waiters: [] };
    this.#entries.set(name, entry);
    return entry;
  }

  #ended(name: string, entry: Entry, code: number | null, signal: string | null): void {
    const now = this.#clock.monotonicMs();
    const before = entry.state;
    entry.identity = undefined;
    this.#updateWatchdog();
    if (before.kind === "stopping") {
      Object.assign(entry, STOPPED);
    } else {
      const wasStable = before.kind === "running" && now - before.sinceMs >= STABLE_RUN_MS;
      entry.failures = wasStable ? 1 : entry.failures + 1;
      entry.failingSinceMs = wasStable ? now : (entry.failingSinceMs ?? now);
      const { failures, failingSinceMs } = entry;
      entry.state = { kind: "exited", code, signal, atMs: now, failures, failingSinceMs };
    }
    for (const waiter of entry.waiters.splice(0)) waiter();
    if (entry.state.kind === "exited") this.#onEnd(name, entry.state);
  }

  #running(entry: Entry, identity: ProcessIdentity, isChild: boolean, sinceMs: number): void {
    entry.identity = identity;
    this.#updateWatchdog();
    entry.isChild = isChild;
    entry.state = { kind: "running", sinceMs };
  }
}

function signalIfRunning(identity: ProcessIdentity, signal: NodeJS.Signals): void {
  if (!isRunning(identity)) return; // the pid may have been reused
  try {
    process.kill(identity.pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

async function spawnDetached(
  name: string,
  command: Command,
  onEnd: (code: number | null, signal: string | null) => void,
): Promise<ProcessIdentity> {
  const log = openLog(command.logFile);
  try {
    const child = spawn(process.execPath, [command.script, ...command.args], {
      detached: true, // a session of its own: Ctrl-C in a terminal reaches the operator alone
      stdio: ["ignore", log, log],
      env: command.env,
    });
    await once(child, "spawn").catch((cause: unknown) => {
      throw new RheaError("UNAVAILABLE", `${name} cannot be started: ${(cause as Error).message}`, { cause });
    });
    child.on("error", () => undefined); // a failed signal; the end of a process comes as `exit`
    const pid = child.pid ?? 0;
    const startToken = startTokenOf(pid) ?? "";
    child.once("exit", (code, signal) => onEnd(code, signal));
    child.unref();
    return { pid, startToken };
  } finally {
    closeSync(log);
  }
}

function openLog(path: string): number {
  mkdirSync(dirname(path), { recursive: true });
  return openSync(path, "a");
}
