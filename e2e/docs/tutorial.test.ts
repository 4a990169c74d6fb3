/** Follows the tutorial in a shell, as a reader would. README.md here has the rules for its blocks. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { folderPerSuite } from "@rhea/testkit";
import { blocksOf, prepareFolder, type Block } from "../harness/page.js";
import { PROGRAMS } from "../harness/process.js";
import { Transcript, commandsOf } from "./transcript.js";

const PAGE = "docs/tutorial.md";
const WAIT_MS = 90_000;
/** A poll may start a process, which takes CPU from the cluster. */
const POLL_MS = 750;
/** These show the result of background work, so they are repeated until they match. */
const POLLED = /^rheactl (stores|backup|get config\/)/;

function openTerminal(folder: string, command: string) {
  const PATH = [join(folder, "bin"), dirname(process.execPath), process.env["PATH"]].join(":");
  const child = spawn("bash", ["-c", command], {
    cwd: folder,
    env: { PATH, HOME: folder },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const terminal = { child, output: "", closed: once(child, "close") };
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding("utf8").on("data", (text: string) => (terminal.output += text));
  return terminal;
}

function applyDiff(text: string, diff: string): string {
  const side = (sign: string) =>
    diff
      .split("\n")
      .flatMap((line) => (line.startsWith(sign) ? line.slice(1) : []))
      .join("\n");
  assert.ok(text.includes(side("-")), `this diff does not apply:\n${diff}`);
  return text.replace(side("-"), side("+"));
}

describe("the tutorial", function () {
  this.timeout(4 * WAIT_MS);
  const transcript = new Transcript();
  const terminals = new Map<string, ReturnType<typeof openTerminal>>();
  const folder = folderPerSuite();

  before(() => {
    mkdirSync(folder("bin"));
    for (const name of ["rhea", "rheactl"] as const)
      writeFileSync(folder("bin", name), `#!/bin/sh\nexec node "${PROGRAMS[name]}" "$@"\n`, { mode: 0o755 });
    // curl shows a progress meter if its output is not a terminal.
    save(".curlrc", "silent\nshow-error\n");
  });
  after(async () => {
    for (const { child } of terminals.values()) child.kill("SIGINT");
    await Promise.all([...terminals.values()].map(({ closed }) => closed));
  });

  /** Atomically, because the operator watches its file. */
  function save(name: string, text: string): void {
    writeFileSync(folder("draft"), text);
    renameSync(folder("draft"), folder(name));
  }

  async function expectOutput(where: string, shown: string, read: () => Promise<string> | string) {
    const deadlineMs = performance.now() + WAIT_MS;
    for (let output = await read(); !transcript.matches(shown, output); output = await read()) {
      assert.ok(performance.now() < deadlineMs, `${where} shows:\n${shown}\nbut the output is:\n${output}`);
      await setTimeout(POLL_MS);
    }
  }

  async function outputOf(command: string): Promise<string> {
    const terminal = openTerminal(folder(), command);
    await terminal.closed;
    assert.ok(terminal.child.exitCode === 0 || POLLED.test(command), `${command} failed:\n${terminal.output}`);
    return terminal.output;
  }

  async function follow({ language, file: name, code, line }: Block): Promise<void> {
    const where = `${PAGE}:${line}`;
    const expectInTerminal = (shown: string) =>
      expectOutput(where, `...\n${shown}...`, () => terminals.get(name)?.output ?? "");
    if (language === "yaml" || language === "diff") {
      save(name, language === "yaml" ? code : applyDiff(readFileSync(folder(name), "utf8"), code));
      return;
    }
    if (language === "text") return expectInTerminal(code);
    assert.equal(language, "console", where);
    for (const { command, shown } of commandsOf(code)) {
      const local = transcript.localize(command);
      if (name !== "") {
        terminals.set(name, openTerminal(folder(), `exec ${local}`));
        await expectInTerminal(shown);
      } else if (POLLED.test(local)) {
        await expectOutput(where, shown, () => outputOf(local));
      } else {
        const output = await outputOf(local);
        assert.ok(transcript.matches(shown, output), `${where}: ${command} printed:\n${output}`);
      }
    }
  }

  it("prints what it shows, and so does the README's program on its cluster", async () => {
    for (const block of blocksOf(PAGE)) await follow(block);

    const [program] = blocksOf("README.md");
    assert.ok(program);
    save("hello.mjs", prepareFolder(folder()) + transcript.localize(program.code));
    const claims = [...program.code.matchAll(/\/\/ => (.*\n)/g)].map(([, claim]) => claim);
    assert.equal(await outputOf("node hello.mjs"), claims.join(""));
  });
});
