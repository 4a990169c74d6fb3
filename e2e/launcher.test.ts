/** The `rhea` command with real servers: how it ends, its ports, upgrades and keyspaces. Runs the built programs. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { connect, connectAdmin } from "@rhea/client/env-node";
import { inspectLocalCluster, pickPort, startLocalCluster } from "@rhea/operator/env-node";
import { metricsOf } from "./harness/probes.js";
import { areInstalled, isAlive, killAll, launch, PROGRAMS, run, until } from "./harness/process.js";
import { etcdctl } from "./harness/real-etcd.js";

const hasEtcdctl = areInstalled("etcdctl");
const WAIT_MS = 90_000;
/** Longer than the reconcile loop waits for PD. */
const PD_PAUSE_MS = 2_000;
const SMALL = `apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata: { name: demo }
spec: { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } }
`;
const EXAMPLE = readFileSync(new URL("../examples/kubernetes/keyspace.yaml", import.meta.url), "utf8");
/** From the port base: PD, its status, the first store, its status, its etcd API and the HTTP API. */
const OFFSETS = [0, 1, 10, 11, 12, 15];

async function freeBase(): Promise<number> {
  const base = await pickPort([], new Set());
  for (const offset of OFFSETS) if ((await pickPort([base + offset], new Set())) !== base + offset) return freeBase();
  return base;
}

const pidsIn = (table: string) => [...table.matchAll(/^demo-\S+ +Up +(\d+)/gm)].map(([, pid]) => Number(pid));

describe("rhea", function () {
  this.timeout(180_000);
  let [folder, file, dataDir] = ["", "", ""];
  const rhea = (...args: string[]) => run(PROGRAMS.rhea, ["--data-dir", dataDir, ...args], { timeoutMs: WAIT_MS });
  const rheactl = (...args: string[]) => run(PROGRAMS.rheactl, ["--data-dir", dataDir, ...args]);
  const foreground = async (base?: number) => {
    const launcher = launch(PROGRAMS.rhea, [file, "--data-dir", dataDir, `--port-base=${base ?? (await freeBase())}`]);
    await launcher.says(/three things to try/, WAIT_MS);
    return launcher;
  };
  const untilEnded = async (pids: readonly number[]) => {
    assert.ok(pids.length >= 2);
    await until("the servers have ended", () => Promise.resolve(!pids.some(isAlive)));
  };

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "rhea launcher "));
    [file, dataDir] = [join(folder, "cluster.yaml"), join(folder, ".rhea")];
    writeFileSync(file, SMALL);
  });
  afterEach(async () => {
    await killAll();
    await rhea("--stop");
    rmSync(folder, { recursive: true, force: true });
  });

  it("serves a dashboard with the operator's status, and commands that name its data directory", async () => {
    const [, url = ""] = await (await foreground()).says(/^dashboard: (\S+)$/m);
    const read = async (path: string) => (await fetch(url + path)).text();
    await until("the dashboard shows Ready", async () => (await read("api/activity")).includes('"type":"Ready"'));
    await until("it shows the operator's events", async () =>
      /"message":"[^"]*demo-store-0/.test(await read("api/activity")),
    );
    assert.ok((await read("api/keys")).includes(`rheactl --data-dir '${dataDir}' put`));
  });

  it("starts a cluster whose clients pack their concurrent calls", async () => {
    const base = await freeBase();
    await foreground(base);
    const client = await connect({ pd: [`127.0.0.1:${base}`], timeoutMs: WAIT_MS });
    const isPacking = async (): Promise<boolean> => {
      await Promise.all([client.put("a", "1"), client.put("b", "2")]);
      return /^rhea_store_packed_calls_total [1-9]/m.test(await metricsOf(`127.0.0.1:${base + 11}`));
    };
    await until("the metric counts a pack", isPacking, WAIT_MS).finally(() => client.close());
  });

  it("serves HTTP despite a taken port, after --once and after each crash, also without PD, until --stop @long", async () => {
    const base = await freeBase();
    const squatters = [15, 15 - 1_000].map((offset) => createServer().listen(base + offset, "127.0.0.1"));
    const { out } = await rhea(file, "--once", `--port-base=${base}`).finally(() => {
      for (const server of squatters) server.close();
    });
    assert.match(out, /is in use: demo-gateway takes .* for raft, so keep port bases 2000 apart/);
    const [, url = "", line = ""] = /^HTTP API: (\S+)\n(.*)/m.exec(out) ?? [];
    assert.match(spawnSync("sh", ["-c", line], { env: { PATH: process.env["PATH"] } }).stdout.toString(), /1$/);
    const pid = async () => (await inspectLocalCluster(dataDir))?.status.gateway?.pid ?? assert.fail("no gateway");
    assert.match((await foreground(base)).said(), /demo-gateway is already running/);
    const crash = async (gateway: number) => {
      process.kill(gateway, "SIGKILL");
      const response = await until("it is back", () => fetch(`${url}/v1/kv/a`).catch(() => undefined), WAIT_MS);
      assert.deepEqual([await response.text(), (await fetch(`${url}/readyz`)).status], ["1", 200]);
    };
    await crash(await pid());
    const processes = (await inspectLocalCluster(dataDir))?.status.processes;
    const pd = processes?.find(({ role }) => role === "pd")?.pid ?? assert.fail("no PD");
    const restarted = await pid();
    process.kill(pd, "SIGSTOP");
    await crash(restarted).finally(() => process.kill(pd, "SIGCONT"));
    const last = await pid();
    await rhea("--stop");
    assert.equal(isAlive(last), false);
    const without = await rhea("--once", "--no-gateway");
    assert.deepEqual([without.code, without.out.includes("HTTP API")], [0, false]);
  });

  it("does not report an outage in --status when PD is slow to answer @long", async () => {
    const { out } = await rhea(file, "--once", "--no-gateway", `--port-base=${await freeBase()}`);
    const pd = pidsIn(out)[0] ?? assert.fail(out);
    process.kill(pd, "SIGSTOP");
    const resumed = delay(PD_PAUSE_MS).then(() => process.kill(pd, "SIGCONT"));
    const [found] = await Promise.all([inspectLocalCluster(dataDir), resumed]);
    assert.equal(found?.status.processes.find(({ role }) => role === "pd")?.state, "Up");
  });

  it("stops its servers in order at SIGHUP", async () => {
    const { code, out } = await (await foreground()).stop("SIGHUP");
    assert.equal(code, 0);
    assert.deepEqual(pidsIn(out).map(isAlive), [false, false]);
  });

  it("leaves servers running after --once, and none of them after SIGKILL of the launcher that adopted them @long", async () => {
    const base = await freeBase();
    const pids = pidsIn((await rhea(file, "--once", `--port-base=${base}`)).out);
    const again = launch(PROGRAMS.rhea, ["--data-dir", dataDir, "--once"]);
    await again.says(/already running/, WAIT_MS);
    await again.stop("SIGKILL"); // a second --once does not own them
    const { out } = await (await foreground(base)).stop("SIGKILL");
    assert.deepEqual(pidsIn(out), pids);
    await untilEnded(pids);
  });

  for (const [how, script] of [
    ["directly", 'exec node "$MAIN" --port-base $BASE'],
    ["through a shell", 'node "$MAIN" --port-base $BASE; true'],
  ]) {
    it(`stops the built-in cluster of the current folder at SIGKILL of the npm that runs it ${how} @long`, async () => {
      writeFileSync(join(folder, "package.json"), JSON.stringify({ scripts: { start: script } }));
      const env = { PATH: process.env["PATH"], HOME: folder, MAIN: PROGRAMS.rhea, BASE: String(await freeBase()) };
      const npm = spawn("npm", ["start", "--no-update-notifier"], { cwd: folder, env });
      let out = "";
      npm.stdout.on("data", (chunk: Buffer) => (out += chunk.toString()));
      await until("it is Ready", () => Promise.resolve(out.includes("etcdctl")), WAIT_MS).finally(() =>
        npm.kill("SIGKILL"),
      );
      assert.match(out, /^ {2}rheactl put a 1.*stores\.replicas to 5 in \.rhea\/rheacluster\.yaml/ms);
      assert.ok(existsSync(join(dataDir, "stores", "demo-store-2")));
      await untilEnded(pidsIn(out));
    });
  }

  it("moves all ports of a stopped cluster to --port-base, and refuses to move a running one @long", async () => {
    const offsetsAfterStart = async (base: number, ...args: string[]) => {
      const { out } = await rhea(file, "--once", ...args);
      return [...new Set([...out.matchAll(/127\.0\.0\.1:(\d+)/g)].map(([, port]) => Number(port) - base))];
    };
    const first = await freeBase();
    assert.deepEqual(await offsetsAfterStart(first, `--port-base=${first}`), OFFSETS);
    await rheactl("put", "a", "1");
    const second = await freeBase();
    const { err } = await rhea(`--port-base=${second}`);
    assert.ok(err.includes(`run rhea --stop --data-dir '${dataDir}' before --port-base`), err);
    await rhea("--stop");
    assert.deepEqual(await offsetsAfterStart(second, `--port-base=${second}`), OFFSETS);
    await rhea("--stop");
    assert.deepEqual(await offsetsAfterStart(second), OFFSETS);
    assert.equal((await rheactl("get", "a")).out, "1\n");
  });

  it("restarts PD and then each store, one at a time, when their programs were replaced in place @long", async () => {
    const programs = { pd: join(folder, "rhea-pd.js"), store: join(folder, "rhea-store.js") };
    for (const role of ["pd", "store"] as const)
      writeFileSync(programs[role], `import(${JSON.stringify(pathToFileURL(PROGRAMS[role]))});\n`);
    const source = {
      cluster: { metadata: { name: "demo" }, spec: { pd: { replicas: 1 }, stores: { replicas: 3 } } },
    } as const;
    const stepsUntilReady = async () => {
      const steps: string[] = [];
      const onEvent = (line: string) => void steps.push(...(/^(?:re)?start [\w-]+/.exec(line) ?? []));
      const cluster = await startLocalCluster({ dataDir, source, programs, ports: "free", onEvent });
      await cluster.ready(WAIT_MS).finally(() => cluster.detach());
      return steps;
    };
    await stepsUntilReady();
    for (const program of Object.values(programs)) appendFileSync(program, "// another build\n");
    const expected = ["pd-0", "store-0", "store-1", "store-2"].flatMap((name) => [
      `restart demo-${name}`,
      `start demo-${name}`,
    ]);
    assert.deepEqual(await stepsUntilReady(), expected);
    assert.deepEqual(await stepsUntilReady(), []);
  });

  it("creates the keyspaces of its file, follows edits, and keeps one whose document is removed @long", async () => {
    writeFileSync(file, `${EXAMPLE}---\n{ apiVersion: v1, kind: Namespace, metadata: { name: apps } }\n`);
    const base = await freeBase();
    const launcher = await foreground(base);
    assert.match(launcher.said(), /tenant-a: fields that apply only on Kubernetes: secretName, deletionPolicy/);
    assert.match(launcher.said(), /not used by a local cluster: Namespace\/apps/);
    const admin = connectAdmin({ pd: [`127.0.0.1:${base}`] });
    const settings = async () => {
      const info = await admin.keyspaces.describe("tenant-a");
      return [info?.settings?.quotaBytes, info?.settings?.historyMs, info?.settings?.weight];
    };
    try {
      assert.deepEqual(await settings(), [2 * 2 ** 30, 3_600_000, 1]);
      writeFileSync(
        file,
        EXAMPLE.replace("2Gi", "64Mi")
          .replace("1h", "0s")
          .replace("weight: 1", "weight: 3")
          .replace("Retain", "Delete"),
      );
      await launcher.says(/keyspace tenant-a: settings updated/);
      writeFileSync(file, EXAMPLE.slice(0, EXAMPLE.indexOf("---")));
      await launcher.says(/its data is kept.*keyspace delete tenant-a/s);
      assert.deepEqual(await settings(), [64 * 2 ** 20, 0, 3]);
    } finally {
      admin.close();
    }
  });

  (hasEtcdctl ? it : it.skip)("says how etcdctl reaches a keyspace of its file (needs etcdctl) @long", async () => {
    writeFileSync(file, EXAMPLE);
    const base = await freeBase();
    const { out } = await rhea(file, "--once", `--port-base=${base}`);
    const [command = ""] = /keyspace proxy tenant-a --listen/.exec(out) ?? [];
    const proxy = launch(PROGRAMS.rheactl, ["--data-dir", dataDir, ...command.split(" "), "127.0.0.1:0"]);
    const [url] = await proxy.says(/http:\S+/);
    await etcdctl(url, "put a 1");
    assert.equal(await etcdctl(url, "get a"), "a\n1\n");
    assert.equal(await etcdctl(`127.0.0.1:${base + 12}`, "get a"), "", "the stores' ports serve the keyspace default");
  });
});
