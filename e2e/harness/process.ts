/** Built programs as a user runs them: their output, exit codes and signals. Tests only. */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { availableParallelism } from "node:os";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { memberEnvironmentOn } from "@rhea/common";
import { inClone } from "./page.js";

/** What can be run; by `npm run build`. */
export const PROGRAMS = {
  start: inClone("operator/dist/bin/rhea-local.js"),
  rhea: inClone("operator/dist/bin/rhea.js"),
  rheactl: inClone("cli/dist/bin/rheactl.js"),
  store: inClone("store/dist/bin/rhea-store.js"),
  pd: inClone("pd/dist/bin/rhea-pd.js"),
  gateway: inClone("gateway/dist/bin/rhea-gateway.js"),
};

export interface Ended {
  /** The exit code, or the signal's name. */
  readonly code: number | string;
  readonly out: string;
  readonly err: string;
}

export interface Running {
  readonly pid: number;
  readonly ended: Promise<Ended>;
  /** Everything said so far, on both outputs. */
  said(): string;
  /** Resolves with what the pattern found in what the process says; rejects when it ends before or the time is over. */
  says(pattern: RegExp, timeoutMs?: number): Promise<RegExpExecArray>;
  kill(signal: NodeJS.Signals): void;
  /** Sends the signal and waits for the end. */
  stop(signal: NodeJS.Signals): Promise<Ended>;
}

const alive = new Map<ChildProcess, Promise<Ended>>();

interface Place {
  readonly cwd: string;
  /** Added to the usual variables. */
  readonly env: Readonly<Record<string, string>>;
}

function environmentOf(program: string): NodeJS.ProcessEnv {
  const env = Object.entries(process.env).filter(([name]) => !name.startsWith("RHEA_") && name !== "NODE_OPTIONS");
  // No test leaves a cache in the home folder, or finds that of another.
  if (program === PROGRAMS.rheactl) env.push(["RHEA_CACHE_DIR", process.env["RHEA_CACHE_DIR"] ?? ""]);
  // Nor does it use the login of whoever runs it.
  if (program === PROGRAMS.rheactl) env.push(["XDG_CONFIG_HOME", "/nonexistent"]);
  return { ...Object.fromEntries(env), ...memberEnvironmentOn(availableParallelism()), RHEA_INSECURE: "true" };
}

/** Starts a program. Nothing of the caller's settings reaches it; a store or PD may serve without TLS and key. */
export function launch(program: string, args: readonly string[], input?: string | Buffer, place?: Place): Running {
  const child = spawn(process.execPath, [program, ...args], {
    stdio: ["pipe", "pipe", "pipe"],
    env: { ...environmentOf(program), ...place?.env },
    cwd: place?.cwd,
  });
  let [out, err] = ["", ""];
  const listeners = new Set<() => void>();
  child.stdin.on("error", () => undefined); // it has not waited for its input
  child.stdin.end(input);
  child.stdout.on("data", (chunk: Buffer) => {
    out += chunk.toString();
    for (const listener of [...listeners]) listener();
  });
  child.stderr.on("data", (chunk: Buffer) => {
    err += chunk.toString();
    for (const listener of [...listeners]) listener();
  });
  const said = () => out + err;
  const ended = new Promise<Ended>((resolve) => {
    child.once("close", (code, signal) => {
      alive.delete(child);
      resolve({ code: code ?? signal ?? "?", out, err });
      for (const listener of [...listeners]) listener();
    });
  });
  alive.set(child, ended);
  return {
    pid: child.pid ?? 0,
    ended,
    said,
    kill: (signal) => void child.kill(signal),
    stop: (signal) => {
      child.kill(signal);
      return ended;
    },
    says: (pattern, timeoutMs = 20_000) =>
      new Promise((resolve, reject) => {
        const finish = () => {
          clearTimeout(timer);
          listeners.delete(look);
        };
        const look = () => {
          const found = pattern.exec(said());
          if (found !== null) {
            finish();
            resolve(found);
          } else if (!alive.has(child)) {
            finish();
            reject(new Error(`it ended without saying ${String(pattern)}:\n${said()}`));
          }
        };
        const timer = setTimeout(() => {
          finish();
          reject(new Error(`not said within ${timeoutMs} ms: ${String(pattern)}; but:\n${said()}`));
        }, timeoutMs);
        listeners.add(look);
        look();
      }),
  };
}

/** Runs a program to its end. One that does not end in time is killed, which its `code` shows. */
export async function run(
  program: string,
  args: readonly string[],
  options: { readonly input?: string | Buffer | undefined; readonly timeoutMs?: number } = {},
): Promise<Ended> {
  const running = launch(program, args, options.input);
  const timer = setTimeout(() => running.kill("SIGKILL"), options.timeoutMs ?? 20_000);
  try {
    return await running.ended;
  } finally {
    clearTimeout(timer);
  }
}

/** Runs `rheactl`, which must succeed, and returns its standard output. */
export async function rheactlOutput(args: readonly string[], options: Parameters<typeof run>[2] = {}): Promise<string> {
  const { code, out, err } = await run(PROGRAMS.rheactl, args, { timeoutMs: 90_000, ...options });
  if (code !== 0) throw new Error(`rheactl ${args.join(" ")} ended with ${code}:\n${out}${err}`);
  return out;
}

/** Whether all programs are on the PATH. */
export function areInstalled(...programs: readonly string[]): boolean {
  return programs.every((program) => spawnSync(program, ["--help"]).error === undefined);
}

export function signalIfRunning(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

/** Ends whatever {@link launch} started and still runs. */
export async function killAll(): Promise<void> {
  for (const child of alive.keys()) child.kill("SIGKILL");
  await Promise.all(alive.values());
}

/** Asks again and again until the answer is neither undefined nor false, and returns it. */
export async function until<T>(
  what: string,
  ask: () => Promise<T | false | undefined>,
  timeoutMs = 20_000,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    if (performance.now() > deadline) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Whether a process runs; one that has ended and that nobody has asked about yet (a zombie) does not. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false; // nothing has this number
  }
  if (process.platform !== "linux") return true;
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2, stat.lastIndexOf(")") + 3) !== "Z";
  } catch {
    return false; // it went between the two questions
  }
}

/**
 * Copies a folder as a snapshot would: the processes that write to it stand still meanwhile. A file operation that is
 * under way may still end, so the copy starts again if a file vanishes.
 */
export function copyAtOneMoment(from: string, to: string, signalWriters: (signal: NodeJS.Signals) => void): void {
  signalWriters("SIGSTOP");
  try {
    for (let attempt = 1; ; attempt++) {
      try {
        cpSync(from, to, { recursive: true });
        return;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT" || attempt === 10) throw error;
        rmSync(to, { recursive: true, force: true });
      }
    }
  } finally {
    signalWriters("SIGCONT");
  }
}
