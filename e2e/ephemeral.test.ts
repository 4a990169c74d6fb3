/** `rhea --ephemeral` with a team's files, and its guide. Runs the built programs. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { connect } from "@rhea/client/env-node";
import { RheaError } from "@rhea/common";
import { Transcript, commandsOf } from "./docs/transcript.js";
import { blocksOf } from "./harness/page.js";
import { PROGRAMS, isAlive, until } from "./harness/process.js";

const BLOCKS = blocksOf("docs/guides/local-cluster.md");
const TEAM = BLOCKS.find(({ file }) => file === "team.yaml")!.code;
const WAIT_MS = 90_000;

describe("rhea --ephemeral", function () {
  this.timeout(180_000);
  let folder: string;
  let shells: { stop(): Promise<unknown> }[];

  function save(name: string, text: string): void {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text, { mode: 0o755 });
  }
  /** Runs a line in the test's folder. The RHEA_ variables are a developer's, and must not reach the command. */
  function shell(line: string) {
    const env = {
      PATH: `${join(folder, "bin")}:${process.env["PATH"] ?? ""}`,
      TMPDIR: join(folder, "tmp"),
      RHEA_PD: "127.0.0.1:1",
      RHEA_USER: "deploy.billing",
    };
    const child = spawn("bash", ["-c", `exec 2>&1; umask 022; ${line}`], { cwd: folder, env });
    const code = once(child, "close").then(([exitCode]) => exitCode as number | null);
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => (output += String(chunk)));
    shells.push({ stop: () => (child.kill(), code) });
    const says = (pattern: RegExp) =>
      until(`${line} says ${String(pattern)}`, async () => pattern.exec(output) ?? false, WAIT_MS);
    return { child, code, says, output: () => output };
  }
  /** All runs of Rhea's programs share the cache of their compiled code. */
  const leftovers = () => readdirSync(join(folder, "tmp")).filter((name) => !name.startsWith("rhea-compile-cache"));
  function serverPids(): number[] {
    const text = readFileSync(join(folder, "tmp", leftovers()[0]!, "operator", "state.json"), "utf8");
    const pids = [...text.matchAll(/"pid": ?(\d+)/g)].map(([, pid]) => Number(pid));
    assert.equal(pids.length, 3);
    return pids;
  }

  beforeEach(() => {
    shells = [];
    folder = mkdtempSync(join(tmpdir(), "rhea ephemeral "));
    mkdirSync(join(folder, "tmp"));
    for (const name of ["rhea", "rheactl"] as const)
      save(`bin/${name}`, `#!/bin/sh\nexec "${process.execPath}" "${PROGRAMS[name]}" "$@"\n`);
    save("team.yaml", TEAM);
  });
  afterEach(async () => {
    await Promise.all(shells.map((each) => each.stop()));
    rmSync(folder, { recursive: true, force: true });
  });

  it("follows its guide, with all clusters at once, and leaves no file", async () => {
    const steps = BLOCKS.filter(({ language }) => language === "console").flatMap(({ code }) => commandsOf(code));
    assert.equal(steps.length, 2);
    for (const { command, shown, run } of steps.map((step) => ({ ...step, run: shell(step.command) }))) {
      await run.code;
      assert.ok(new Transcript().matches(shown, run.output()), `${command} printed:\n${run.output()}`);
    }
    assert.deepEqual(leftovers(), []);
  });

  it("enforces each user's grants and quota, also at the gateway, until its stdin closes", async () => {
    const [user = "", data = ""] = TEAM.replaceAll(", namespace: billing", "").split("---\n");
    save("deploy/app.yaml", `\uFEFF${user.replace("100Mi", "1Mi").replaceAll("\n", "\r\n")}`);
    save("deploy/keys/settings.yaml", data);
    save("deploy/service.yaml", "apiVersion: v1\nkind: Service\nmetadata: { name: app }\n");
    save(
      "reader.yaml",
      user.replace("app", "reader").replace("quota: 100Mi", "quota: 1Mi, grants: [{ prefix: billing/, access: read }]"),
    );
    const rhea = shell("exec rhea --ephemeral deploy <(cat reader.yaml) --namespace billing --user app --json");
    const { credentialsDir } = JSON.parse((await rhea.says(/^{.*}$/m))[0]) as { credentialsDir: string };
    const call = (name: string, method: string, key: string) =>
      new Promise<number | undefined>((resolve, reject) => {
        const read = (file: string) => readFileSync(join(credentialsDir, "..", `${name}.billing`, file), "utf8");
        const options = { method, ca: read("ca.crt"), cert: read("tls.crt"), key: read("tls.key"), agent: false };
        request(`${read("endpoints")}/v1/kv/${key}`, options, (response) => resolve(response.resume().statusCode))
          .on("error", reject)
          .end();
      });
    assert.equal(await call("reader", "GET", "billing/settings/currency"), 200);
    assert.equal(await call("reader", "PUT", "billing/a"), 403);
    assert.equal(await call("app", "GET", "shipping/rate"), 403);
    const withToken = async (name: string) => {
      const own = join(credentialsDir, "..", `${name}.billing`);
      const endpoints = readFileSync(join(own, "endpoints"), "utf8");
      const variables = `RHEA_CREDENTIALS_DIR="${own}" RHEA_TOKEN_FILE="${own}.token/token" RHEA_ENDPOINTS=${endpoints}`;
      const run = shell(`env -u RHEA_USER ${variables} rheactl put billing/a 1`);
      return [await run.code, run.output()] as const;
    };
    assert.deepEqual(await withToken("app"), [0, ""]);
    assert.match((await withToken("reader"))[1], /PERMISSION_DENIED/);
    const kv = await connect({ credentialsDir });
    try {
      await assert.rejects(kv.admin.operations(), { code: "PERMISSION_DENIED" });
      await kv.putAll(Array.from({ length: 20 }, (_, at) => ({ key: `billing/${at}`, value: Buffer.alloc(100_000) })));
      let puts = 0;
      const isRefused = () =>
        kv.put(`billing/new/${puts++}`, "x").then(
          () => false,
          (error: unknown) => RheaError.from(error).code === "QUOTA_EXCEEDED",
        );
      await until("the quota refuses a put", isRefused, WAIT_MS);
    } finally {
      await kv.close();
    }
    const pids = serverPids();
    rhea.child.stdin.end();
    assert.deepEqual([await rhea.code, leftovers(), pids.filter(isAlive)], [0, [], []]);
  });

  it("passes a signal to the command, whose workers can still use the cluster, and ends what it left running @long", async () => {
    save(
      "job",
      `#!/bin/sh
trap 'exit 7' TERM
setsid tail -f /dev/null >/dev/null 2>&1 &
daemon=$!
(trap 'rheactl get billing/settings/currency; exit' TERM; tail -f /dev/null & echo "$1 $(umask) $daemon"; wait) &
wait
`,
    );
    const rhea = shell("exec rhea --ephemeral team.yaml -- ./job --version");
    const [, orphan] = await rhea.says(/^--version 0022 (\d+)$/m);
    rhea.child.kill("SIGTERM");
    assert.equal(await rhea.code, 7);
    assert.match(rhea.output(), /^EUR$/m);
    await until("the background process has ended", async () => !isAlive(Number(orphan)));
    assert.deepEqual(leftovers(), []);
  });

  it("leaves no process and no file after SIGKILL @long", async () => {
    const rhea = shell(`exec rhea --ephemeral team.yaml -- sh -c 'tail -f /dev/null & echo "pids $$ $!"; wait'`);
    const [, ...command] = await rhea.says(/^pids (\d+) (\d+)$/m);
    const pids = [...serverPids(), ...command.map(Number)];
    rhea.child.kill("SIGKILL");
    await until("all is gone", async () => !pids.some(isAlive) && leftovers().length === 0);
  });

  it("does not run the command if the files are wrong or a RheaData is refused @long", async () => {
    const [, data = ""] = TEAM.split("---\n");
    save("data.yaml", data);
    save("rival.yaml", data.replace("name: settings", "name: rival"));
    for (const [files, message] of [
      ["data.yaml", /there is no RheaUser in data.yaml/],
      ["team.yaml rival.yaml", /INVALID_CONFIG: RheaData \w+: Blocked/],
    ] as const) {
      const rhea = shell(`rhea --ephemeral ${files} -- echo started`);
      assert.notEqual(await rhea.code, 0);
      assert.match(rhea.output(), message);
      assert.doesNotMatch(rhea.output(), /^started/m);
      assert.deepEqual(leftovers(), []);
    }
  });
});
