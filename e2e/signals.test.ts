/** What signals do to the built programs. Needs `script` of util-linux. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { folderPerTest } from "@rhea/testkit";
import { inClone } from "./harness/page.js";
import { PROGRAMS, isAlive, run, signalIfRunning, until } from "./harness/process.js";

describe("Rhea's programs @long", function () {
  this.timeout(120_000);
  const at = folderPerTest();

  it("open no debugger at SIGUSR1", async () => {
    // The listener for SIGURG runs once Node has dealt with the signal before it.
    const probe = `const exit = process.exit.bind(process);
      process.exit = () => undefined;
      process.once("beforeExit", () => {
        setInterval(() => undefined, 1000);
        process.on("SIGURG", () => exit(process.listenerCount("SIGUSR1") > 0 && !process.getBuiltinModule("inspector").url() ? 42 : 1));
        for (const signal of ["SIGUSR1", "SIGURG"]) process.kill(process.pid, signal);
      });`;
    writeFileSync(at("probe.mjs"), probe);
    const others = ["cli/bin/kubectl-rhea.mjs", "operator/dist/bin/rhea-operator.js"].map(inClone);
    for (const program of [...Object.values(PROGRAMS), ...others]) {
      const flags = [`--import=${pathToFileURL(at("probe.mjs")).href}`, program, "--version"];
      const { code, err } = await run("--inspect-port=0", flags, { timeoutMs: 60_000 });
      assert.deepEqual([code, err], [42, ""], program);
    }
  });

  it("outlive their terminal under nohup, and otherwise end with it", async () => {
    const signals = pathToFileURL(inClone("common/dist/env-node/signals.js")).href;
    const program = `import { writeFileSync } from "node:fs";
      (await import("${signals}")).guardSignals();
      process.on("SIGURG", () => writeFileSync(process.argv[2] + ".alive", ""));
      writeFileSync(process.argv[2], String(process.pid));
      setInterval(() => undefined, 1000);`;
    writeFileSync(at("program.mjs"), program);
    const start = (name: string) => `"${process.execPath}" program.mjs ${name}`;
    const command = `nohup ${start("detached")} & nohup ${start("signalled")} & ${start("attached")}; exit`;
    const terminal = spawn("script", ["-qc", command, "/dev/null"], { cwd: at(), stdio: ["pipe", "ignore", "ignore"] });
    const pidOf = (name: string) =>
      until(name, async () => (existsSync(at(name)) && Number(readFileSync(at(name), "utf8"))) || undefined);
    const [detached, signalled, attached] = [
      await pidOf("detached"),
      await pidOf("signalled"),
      await pidOf("attached"),
    ];
    try {
      process.kill(signalled, "SIGHUP");
      await until("a SIGHUP from a user ends it", async () => !isAlive(signalled));
      terminal.kill("SIGKILL");
      await until("the hang-up ends the one on the terminal", async () => !isAlive(attached));
      for (const signal of ["SIGHUP", "SIGURG"] as const) process.kill(detached, signal);
      await until("the one under nohup goes on", async () => existsSync(at("detached.alive")));
    } finally {
      terminal.kill("SIGKILL");
      for (const pid of [detached, signalled, attached]) signalIfRunning(pid, "SIGKILL");
    }
  });
});
