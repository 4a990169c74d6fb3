/** A real `rhea-store` process on loopback. Tests only. */
import { spawn, type ChildProcess } from "node:child_process";
import { fileURLToPath } from "node:url";

const inPackage = (path: string): string => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
/** Node's arguments. The bundle starts several times faster, and `npm test` says when it is up to date. */
const PROGRAM =
  process.env["RHEA_TEST_BUILT"] === "true"
    ? [inPackage("dist/bin/rhea-store.js")]
    : ["--conditions=rhea-source", "--import=tsx", inPackage("src/bin/rhea-store.ts")];

export interface StoreProcess {
  readonly address: string;
  readonly statusAddress: string;
  readonly storeId: number;
  /** Sends a signal and resolves with the exit code (or the signal's name) once it is gone. */
  end(signal: "SIGTERM" | "SIGKILL"): Promise<number | string>;
  /** Resolves when the process ends by itself or otherwise. */
  readonly ended: Promise<number | string>;
  /** Its metrics page. */
  metrics(): Promise<string>;
  /** What it wrote on standard error so far. */
  stderr(): string;
}

/**
 * Starts a process with these flags and waits until it says that it serves. Rejects with its last words if it ends
 * before.
 */
export async function startStoreProcess(flags: Readonly<Record<string, string>>): Promise<StoreProcess> {
  const child = spawnStore(flags);
  let stderr = "";
  let stdout = "";
  child.stderr?.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  const ended = new Promise<number | string>((resolve) => {
    child.on("exit", (code, signal) => resolve(code ?? signal ?? "?"));
  });
  const ready = new Promise<RegExpExecArray>((resolve, reject) => {
    child.stdout?.on("data", (chunk: Buffer) => {
      stdout += chunk.toString();
      const match = /ready: store (\d+), address (\S+), status (\S+)/.exec(stdout);
      if (match !== null) resolve(match);
    });
    void ended.then((code) => reject(new Error(`rhea-store ended with ${code}: ${stderr}`)));
  });
  const [, storeId, address, statusAddress] = await ready;
  return {
    storeId: Number(storeId),
    address: address ?? "",
    statusAddress: statusAddress ?? "",
    ended,
    metrics: async () => (await fetch(`http://${statusAddress ?? ""}/metrics`)).text(),
    stderr: () => stderr,
    end: (signal) => {
      child.kill(signal);
      return ended;
    },
  };
}

function spawnStore(flags: Readonly<Record<string, string>>): ChildProcess {
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
  return spawn(process.execPath, [...PROGRAM, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, NODE_OPTIONS: "", RHEA_INSECURE: "true" },
  });
}
