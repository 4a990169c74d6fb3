import assert from "node:assert/strict";
import { Readable, Writable } from "node:stream";
import type { CliEnvironment } from "../environment.js";

// The await makes mocha import a test instead of requiring it. Otherwise the commands that are loaded on demand get a
// second copy of every module, with a different RheaError class than the test's.
const { runCli } = await import("../program.js");

/** Runs a command line in virtual time, which passes only in `sleep`. A string is split at blanks. */
export async function rheactl(line: string | readonly string[], environment: Partial<CliEnvironment> = {}) {
  const said = { out: "", err: "" };
  const into = (name: keyof typeof said) =>
    new Writable({
      write(chunk: Buffer, _encoding, done) {
        said[name] += chunk.toString();
        done();
      },
    });
  let nowMs = 0;
  const code = await runCli(typeof line === "string" ? line.split(" ") : line, {
    env: { RHEA_PD: "127.0.0.1:7400" },
    cwd: "/",
    projectRoot: "/",
    stdin: Readable.from([]),
    stdout: into("out"),
    stderr: into("err"),
    isTerminal: false,
    connect: () => assert.fail("no client is needed"),
    connectAdmin: () => assert.fail("PD is not needed"),
    now: () => nowMs,
    sleep: (ms) => {
      nowMs += ms;
      return new Promise((resolve) => setImmediate(resolve));
    },
    ...environment,
  });
  return { code, ...said };
}

/** Ctrl-C for a test. */
export class Keyboard {
  readonly listeners = new Set<() => void>();

  readonly onInterrupt = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  };

  interrupt(): void {
    for (const listener of this.listeners) listener();
  }
}
