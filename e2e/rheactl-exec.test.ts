/** `rheactl watch --exec`, and the guide of it and `sync`, on a real cluster. Runs the built programs, and needs jq. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rheactl } from "@rhea/cli/testing";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError } from "@rhea/common";
import { Transcript, commandsOf } from "./docs/transcript.js";
import { suiteCluster } from "./harness/local-cluster.js";
import { blocksOf } from "./harness/page.js";
import { killAll, launch, PROGRAMS, until } from "./harness/process.js";

describe("rheactl watch --exec @long", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("exec");
  afterEach(killAll);

  it("follows its guide, and copes with commands that are slow, fail or are missing", async () => {
    const kv = await cluster.start();
    await followsTheGuide(cluster.folder, cluster.pd);
    await cluster.rheactl(["split", "--key", "t/m"]);
    await neverShowsHalfATransaction(kv, cluster.pd);
    await runsOnlyForNewValues(kv, cluster.pd);
    await retriesAndStops(cluster.folder, cluster.pd);
    await startsWithoutACluster(kv, cluster.folder, cluster.pd);
  });
});

async function followsTheGuide(folder: string, pd: string): Promise<void> {
  const bin = join(folder, "bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "rheactl"), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAMS.rheactl}" "$@"\n`, {
    mode: 0o755,
  });
  const open = (command: string) => {
    const env = { PATH: `${bin}:${process.env["PATH"] ?? ""}`, RHEA_PD: pd };
    const child = spawn("sh", ["-c", `exec ${command} 2>&1`], { cwd: folder, env });
    const terminal = { child, output: "", closed: once(child, "close") };
    child.stdout.on("data", (chunk: Buffer) => (terminal.output += String(chunk)));
    return terminal;
  };
  const transcript = new Transcript();
  const running = new Map<string, ReturnType<typeof open> & { expected?: string }>();
  try {
    for (const { language, file, code } of blocksOf("docs/guides/shell.md")) {
      if (file !== "") {
        const [started] = language === "console" ? commandsOf(code) : [];
        const terminal = running.getOrInsertComputed(file, () => open(started?.command ?? ""));
        const expected = (terminal.expected = (terminal.expected ?? "") + (started?.shown.trimStart() ?? code));
        await until(`${file} prints ${expected}`, async () => terminal.output === expected.replaceAll("...", folder));
      } else
        for (const { command, shown } of commandsOf(code)) {
          const terminal = open(command);
          await terminal.closed;
          assert.ok(transcript.matches(shown, terminal.output), `${command} printed:\n${terminal.output}`);
        }
    }
    assert.equal(running.size, 2);
  } finally {
    for (const { child } of running.values()) child.kill();
    for (const { closed } of running.values()) await closed;
  }
}

const watch = (pd: string, prefix: string, script: string, ...args: string[]) =>
  launch(PROGRAMS.rheactl, ["--pd", pd, "watch", "--prefix", prefix, "--exec", "sh", "--", "-c", script, ...args]);

async function neverShowsHalfATransaction(kv: RheaClient, pd: string): Promise<void> {
  const running = watch(pd, "t/", "jq -c 'map(.value)' /dev/stdin");
  await running.says(/\[\]\n/, 60_000);
  for (let round = 1; round <= 50; round++) await kv.atomic().put("t/a", `${round}`).put("t/z", `${round}`).commit();
  await running.says(/"50"/, 60_000);
  const { code, out, err } = await running.stop("SIGTERM");
  assert.match(out, /^\[\]\n(?:\[("\d+"),\1\]\n)+$/);
  assert.deepEqual([code, err], [130, ""]);
}

async function runsOnlyForNewValues(kv: RheaClient, pd: string): Promise<void> {
  await kv.put("v/a", "same");
  const start = (debounce: string) =>
    launch(PROGRAMS.rheactl, [
      ...`--pd ${pd} watch --prefix v/ --debounce ${debounce} --exec jq -- -c map(.value)`.split(" "),
    ]);
  const [eager, patient] = [start("0"), start("2s")];
  for (const running of [eager, patient]) await running.says(/same/, 60_000);
  for (let round = 0; round < 20; round++) await kv.put("v/a", "same", { ttlMs: 600_000 });
  for (const value of ["first", "last"]) {
    await kv.put("v/a", value);
    await eager.says(new RegExp(value));
  }
  await patient.says(/last/);
  assert.equal((await eager.stop("SIGTERM")).out, '["same"]\n["first"]\n["last"]\n');
  assert.equal((await patient.stop("SIGTERM")).out, '["same"]\n["last"]\n');
  const busy = start("200ms");
  await busy.says(/last/, 60_000);
  await until("a run amid endless changes", async () => {
    await kv.put("v/a", `at ${performance.now()}`);
    return busy.said().includes("at ");
  });
  await busy.stop("SIGTERM");
}

async function retriesAndStops(folder: string, pd: string): Promise<void> {
  const script = `[ -e "$0" ] || { : > "$0"; exit 3; }; trap 'echo stopped; exit' TERM; echo running; tail -f /dev/null`;
  const running = watch(pd, "t/", script, join(folder, "$(a file); b"));
  await running.says(/running/, 60_000);
  const { code, out, err } = await running.stop("SIGINT");
  assert.deepEqual([code, out], [130, "running\nstopped\n"]);
  assert.match(err, /^the command failed with exit code 3: it runs again in 1/);
}

async function startsWithoutACluster(kv: RheaClient, folder: string, pd: string): Promise<void> {
  await kv.putAll(["b/1", "b/2"].map((key) => ({ key, value: Buffer.alloc(300_000, 0xff) })));
  let refusals = 3;
  const run = (TMPDIR: string, ...command: string[]) =>
    rheactl(["watch", "--prefix", "b/", "--limit", "1", "--exec", ...command], {
      cwd: folder,
      env: { RHEA_PD: pd, PATH: process.env["PATH"], TMPDIR },
      connect: (target) => (refusals-- > 0 ? Promise.reject(new RheaError("UNAVAILABLE", "down")) : connect(target)),
    });
  for (const directory of [folder, join(folder, "absent")]) {
    const { code, err } = await run(directory, "sh", "--", "-c", "cat > input");
    assert.equal(code, 0);
    assert.match(err, directory === folder ? /^waiting for the cluster.*down\n$/ : /^$/);
    const input = JSON.parse(readFileSync(join(folder, "input"), "utf8")) as Record<string, string>[];
    assert.deepEqual(
      input.map(({ valueBase64 }) => valueBase64?.length),
      [400_000, 400_000],
    );
    assert.equal((await run(directory, "sh", "--", "-c", "exit 7")).code, 7);
    assert.match((await run(directory, "jq .")).err, /INVALID_ARGUMENT: cannot run "jq .".*ENOENT; no shell/);
  }
}
