/** The Tab key in real shells, with the built `rheactl`. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { folderPerTest } from "@rhea/testkit";
import { PROGRAMS, areInstalled } from "./harness/process.js";

/** What is typed before Tab, and the line after it. */
const CASES = [
  ["./rheactl --pd host:1 transf", "./rheactl --pd host:1 transfer-leader"],
  ["./rheactl stores --output=y", "./rheactl stores --output=yaml"],
  ["./rheactl import li", "./rheactl import lines.json"],
] as const;
/** Tab, then Ctrl-A and a command that prints the line. */
const KEYS = CASES.map(([typed]) => `${typed}\t\x01echo GOT""=\n`).join("");
const WANTED = CASES.map(([, completed]) => completed);

describe("completion of rheactl", function () {
  this.timeout(60_000);
  const at = folderPerTest();
  const inShell = (shell: string, test: () => Promise<void>) =>
    areInstalled(shell) ? it(`works in ${shell}`, test) : it.skip(`works in ${shell} (needs ${shell})`);
  const run = async (shell: string, args: readonly string[], input = ""): Promise<string[]> => {
    const env = { PATH: process.env["PATH"], HOME: at(), TERM: "xterm", INPUTRC: "/dev/null" };
    // Detached: an interactive shell would take over the terminal of the tests.
    const child = spawn(shell, args, {
      cwd: at(),
      env,
      detached: true,
      timeout: 50_000,
      killSignal: "SIGKILL",
      stdio: ["pipe", "pipe", "ignore"],
    });
    child.stdin.on("error", () => undefined).end(input); // not every shell reads it
    return [...(await text(child.stdout)).matchAll(/GOT=([^\r\n\t]*)/g)].map(([, line = ""]) => line);
  };

  beforeEach(() => {
    writeFileSync(at("rheactl"), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAMS.rheactl}" "$@"\n`, { mode: 0o755 });
    writeFileSync(at("lines.json"), "");
  });

  inShell("bash", async () => {
    assert.deepEqual(await run("bash", ["--norc", "-i"], `source <(./rheactl completion bash)\n${KEYS}`), WANTED);
  });

  inShell("zsh", async () => {
    const setup = "bindkey -e; autoload -U compinit; compinit -u -D; source <(./rheactl completion zsh)";
    const script = 'zmodload zsh/zpty; zpty shell zsh -f -i; zpty -w shell "$1"; zpty -r shell';
    assert.deepEqual(await run("zsh", ["-f", "-c", script, "zsh", `${setup}\n${KEYS}exit`]), WANTED);
  });

  inShell("fish", async () => {
    const asks = CASES.map(([typed]) => `echo GOT=(complete -C '${typed}')`);
    assert.deepEqual(
      await run("fish", ["--no-config", "-c", ["./rheactl completion fish | source", ...asks].join("; ")]),
      WANTED.map((line) => line.split(" ").at(-1)),
    );
  });
});
