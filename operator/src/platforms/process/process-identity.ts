/** Finds and identifies operating system processes, so that the local operator adopts and signals only its own. */
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { basename } from "node:path";

/**
 * A pid with the process's start time, because pids are reused. `startToken` is comparable only for equality, on one
 * machine. It is stored in the lock and state files, so its format must not change: a newer version would take a
 * running operator's lock for stale.
 */
export interface ProcessIdentity {
  readonly pid: number;
  readonly startToken: string;
}

/** Returns the start time as a token; undefined for a missing process or a zombie. Linux and macOS. */
export function startTokenOf(pid: number): string | undefined {
  return process.platform === "linux" ? linuxToken(pid) : psToken(pid);
}

function linuxToken(pid: number): string | undefined {
  try {
    const ticks = startTicksOf(readFileSync(`/proc/${pid}/stat`, "utf8"));
    return ticks === undefined ? undefined : `${bootId()}:${ticks}`;
  } catch {
    return undefined; // no such process
  }
}

/**
 * Reads /proc/PID/stat; undefined if the process has ended. A zombie holds its ports and locks until the last of its
 * other threads is gone.
 */
export function startTicksOf(stat: string): string | undefined {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" "); // the name before it may hold anything
  const { 0: state, 17: threads, 19: startedTicks } = fields;
  return (state === "Z" || state === "X") && Number(threads) <= 1 ? undefined : startedTicks;
}

let knownBootId: string | undefined;

/** Ticks count from the machine's start, so its start is part of the token. */
function bootId(): string {
  knownBootId ??= readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  return knownBootId;
}

function psToken(pid: number): string | undefined {
  try {
    const line = ps("-o", "stat=,lstart=", "-p", String(pid)).trim();
    const [state = "Z"] = line.split(/\s+/, 1);
    return state.startsWith("Z") ? undefined : line.slice(state.length).trim();
  } catch {
    return undefined; // ps exits with 1 when there is no such process
  }
}

/** Whether exactly this process still runs. */
export function isRunning(identity: ProcessIdentity): boolean {
  return startTokenOf(identity.pid) === identity.startToken;
}

/** Returns a process's parent and command line; undefined if there is no such process. */
export function describeProcess(
  pid: number,
): (ProcessIdentity & RunningCommand & { readonly parentPid: number }) | undefined {
  const startToken = startTokenOf(pid);
  if (startToken === undefined) return undefined;
  try {
    if (process.platform !== "linux") {
      const column = (name: string) => ps("-ww", "-o", `${name}=`, "-p", String(pid)).trim();
      return { pid, startToken, parentPid: Number(column("ppid")), command: column("command") };
    }
    const [, parent] = /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
    return { pid, startToken, parentPid: Number(parent), command: linuxCommand(pid) };
  } catch {
    return undefined; // it has just exited
  }
}

/** A process as its command line shows it. */
interface RunningCommand {
  readonly pid: number;
  /** The arguments joined by spaces, which is all that `ps` shows. */
  readonly command: string;
}

/**
 * Finds the process that runs `program` with this config file, compared by inode. A recorded pid or port would not do:
 * pids are reused, and a copied data directory records those of the original.
 */
export function findProcess(program: string, configFile: string): ProcessIdentity | undefined {
  const file = identityOfFile(configFile);
  if (file === undefined) return undefined;
  // The settings file is the last argument, so it is the rest of the line, whatever spaces it contains.
  const marker = `${basename(program)} --config `;
  for (const { pid, command } of process.platform === "linux" ? linuxCommands() : psCommands()) {
    if (!command.includes(marker)) continue;
    const named = command.slice(command.indexOf(marker) + marker.length);
    const startToken = startTokenOf(pid);
    if (startToken !== undefined && identityOfFile(named, pid) === file) return { pid, startToken };
  }
  return undefined;
}

/**
 * Returns a path's device and inode, or undefined if it is missing. With `pid`, the path is resolved in that process's
 * mount namespace.
 */
export function identityOfFile(path: string, pid?: number): string | undefined {
  // In a container the same path is another file.
  const seen = pid !== undefined && process.platform === "linux" ? `/proc/${pid}/root${path}` : path;
  try {
    const { dev, ino } = statSync(seen, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return undefined; // missing, or another user's process
  }
}

function linuxCommands(): readonly RunningCommand[] {
  return readdirSync("/proc").flatMap((name) => {
    if (!/^\d+$/.test(name)) return [];
    try {
      return [{ pid: Number(name), command: linuxCommand(Number(name)) }];
    } catch {
      return []; // it has ended meanwhile, or belongs to someone else
    }
  });
}

function linuxCommand(pid: number): string {
  return readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ").trimEnd();
}

function psCommands(): readonly RunningCommand[] {
  return [...ps("-axww", "-o", "pid=,command=").matchAll(/^ *(\d+) (.*)$/gm)].map(([, pid, command = ""]) => ({
    pid: Number(pid),
    command: command.trim(),
  }));
}

/** A start time must read the same in every time zone and language. Paths still need the user's character set. */
function ps(...args: readonly string[]): string {
  const { LC_ALL, LC_CTYPE = LC_ALL, ...others } = process.env;
  const env = { ...others, LC_CTYPE, LC_TIME: "C", TZ: "UTC0" };
  return execFileSync("ps", args, { encoding: "utf8", maxBuffer: Infinity, env });
}
