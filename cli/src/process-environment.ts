import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { CliEnvironment } from "./environment.js";
import { onInterrupt, openScreen } from "./terminal.js";

/** The environment of this process. From now on it ends when nobody reads its output. */
export function processEnvironment(isTerminal: boolean): CliEnvironment {
  // A reader that has seen enough (`rheactl scan | head`) is no error.
  process.stdout.on("error", (error: NodeJS.ErrnoException) => process.exit(error.code === "EPIPE" ? 0 : 1));
  // A terminal that has gone must not keep a command from cleaning up.
  process.stderr.on("error", () => undefined);
  return {
    isTerminal,
    openScreen: process.stdout.isTTY && process.env["TERM"] !== "dumb" ? openScreen : undefined,
    onInterrupt,
    env: process.env,
    cwd: process.cwd(),
    projectRoot: fileURLToPath(new URL("../..", import.meta.url)),
    stdin: process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    connect: async (target) => (await import("@rhea/client/env-node")).connect(target),
    connectAdmin: async (target) => (await import("@rhea/client/env-node")).connectAdmin(target),
    now: () => performance.now(),
    sleep: (ms, signal) => setTimeout(ms, undefined, { signal }).catch(() => undefined), // only the signal rejects it
  };
}
