/** The programs of `examples/coordination` on a real cluster, and `rheactl` beside them. */
import assert from "node:assert/strict";
import { spawn, type ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { RheaClient, WatchEvent } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "../harness/boundaries.js";
import { PYTHON, go, hasClientTools } from "../harness/clients.js";
import { HandCluster, freeAddresses } from "../harness/hand-cluster.js";
import { inClone } from "../harness/page.js";
import { PROGRAMS, killAll, launch, until } from "../harness/process.js";

const NAMES = ["a", "b", "c"];
const WAIT_MS = 90_000;

/** Runs once the faults are over. */
type Check = () => Promise<void>;

describe("coordination on a cluster", function () {
  this.timeout(300_000);
  const children: ChildProcess[] = [];
  const events: WatchEvent[] = [];
  const folder = folderPerSuite();
  let cluster: HandCluster;
  let kv: RheaClient;
  let address: string;
  let errors = "";

  before(async () => {
    cluster = new HandCluster(folder(), "coordination", 1);
    kv = await cluster.open();
    [address = ""] = await freeAddresses(1);
  });
  after(async () => {
    for (const child of children) child.kill("SIGKILL");
    await cluster.close();
    await killAll();
  });

  const start = (program: string, line: string) =>
    launch(program, ["--pd", ...cluster.pdAddresses, ...line.split(" ")]);
  const eventsOf = (prefix: string) => events.filter(({ key }) => String(key).startsWith(prefix));
  const eventually = <T>(what: string, ask: () => T | false | undefined): Promise<T> =>
    until(what, async () => ask(), WAIT_MS).catch((error: unknown) => assert.fail(`${String(error)}\n${errors}`));

  const python = (file: string, ...args: string[]) =>
    example(PYTHON, inClone(`examples/coordination/${file}`), `http://${address}`, ...args);

  function example(program: string, ...args: string[]) {
    const child = spawn(program, args, { env: { ...process.env, PYTHONPATH: inClone("clients/python/src") } });
    const lines: string[] = [];
    children.push(child);
    createInterface(child.stdout).on("line", (line) => lines.push(line));
    createInterface(child.stderr).on("line", (line) => (errors += `${line}\n`));
    return { lines, child };
  }

  async function registry(): Promise<Check> {
    const instances = NAMES.map((name) => python("registry.py", "register", name, `${name}:80`));
    const { lines } = python("registry.py", "follow");
    const shows = (names: string[]) => () =>
      lines.at(-1) === `{${names.map((name) => `"services/${name}": "${name}:80"`).join(", ")}}`;
    await eventually("all are registered", shows(NAMES));
    return async () => {
      instances[0]!.child.kill("SIGKILL");
      await eventually("only the dead instance is gone", shows(NAMES.slice(1)));
      // After a long outage an instance registers again, even if its key has not expired. No heartbeat is an event.
      for (const [at, name] of NAMES.entries()) {
        const puts = eventsOf(`services/${name}`).filter(({ kind }) => kind === "put");
        assert.ok(puts.length <= instances[at]!.lines.length, `${name} has ${puts.length} puts`);
      }
    };
  }

  async function queue(): Promise<Check> {
    // The first job outlasts the TTL of its claim.
    const seconds = [6, 1, 1, 1, 1, 1, 1, 1, 0, 0];
    await kv.putAll(seconds.map((value, i) => ({ key: `queue/jobs/${i}`, value: String(value) })));
    const workers = NAMES.map((name) => python("work_queue.py", name));
    const claim = await eventually("the first job is claimed", () => eventsOf("queue/claims/0")[0]);
    workers[NAMES.indexOf(String(claim.value))]!.child.kill("SIGKILL");
    return async () => {
      await eventually("all jobs are done", () => eventsOf("queue/results/").length >= seconds.length);
      const recorded = eventsOf("queue/results/").map(({ key }) => String(key));
      assert.deepEqual(
        recorded.sort(),
        seconds.map((_, i) => `queue/results/${i}`),
      );
      assert.deepEqual(await kv.scan({ prefix: "queue/jobs/" }), []);
    };
  }

  async function election(): Promise<Check> {
    // After either leader dies, the other language takes over.
    const candidates = [example(folder("election"), `http://${address}`, "a"), python("election.py", "campaign", "b")];
    const { lines } = python("election.py", "follow");
    const writes = () => eventsOf("scheduler/state").map(({ value }) => String(value));
    const leader = () => (lines.at(-1) === writes().at(-1) ? lines.at(-1)?.split(" ")[1] : undefined);
    await eventually("the follower knows who writes", leader);
    return async () => {
      const dead = await eventually("there is a leader", leader);
      candidates[NAMES.indexOf(dead)]!.child.kill("SIGKILL");
      await eventually("another leads", () => (leader() ?? dead) !== dead);
      for (const terms of [writes(), lines.filter((line) => line !== "nobody")])
        assert.deepEqual(
          terms,
          terms.toSorted((a, b) => parseInt(a) - parseInt(b)),
        );
    };
  }

  /** Fourteen applicants for ten places. */
  function quota(): Check {
    const applicants = Array.from({ length: 14 }, (_, i) => ({ key: `quota/${i}`, ...python("quota.py", String(i)) }));
    return async () => {
      await eventually("all applicants have an answer", () => applicants.every(({ lines }) => lines.length > 0));
      const admitted = applicants.filter(({ lines }) => lines[0] === "admitted").map(({ key }) => key);
      const stored = (await kv.scan({ prefix: "quota/" })).map(({ key }) => String(key));
      assert.deepEqual([stored.length, stored], [10, admitted.sort()]);
    };
  }

  it("has an election of at most 25 lines in each language", () => {
    for (const file of ["examples/coordination/election.py", "clients/go/examples/election/main.go"])
      assert.ok(readFileSync(inClone(file), "utf8").trimEnd().split("\n").length <= 25, file);
  });

  it("keeps the examples correct through splits and kills (needs Go and .ci/install python-client) @long", async function () {
    if (!hasClientTools()) this.skip();
    await go(["build", "-o", folder("election"), "./examples/election"], inClone("clients/go"));
    const gateway = start(PROGRAMS.gateway, `--address ${address}`);
    await gateway.says(/ready: /, WAIT_MS);
    const watch = await kv.watch({ prefix: "" });
    const recording = (async () => {
      for await (const event of watch) events.push(event);
    })();
    try {
      const checks = await Promise.all([registry(), queue(), election()]);
      for (const key of ["queue/jobs/5", "quota/5", "scheduler/", "services/b"]) await setBoundary(kv.admin, key, true);
      checks.push(quota());
      await eventually("the first applicant is admitted", () => eventsOf("quota/")[0]);
      await cluster.stop(["store-0"], "SIGKILL");
      await gateway.stop("SIGKILL");
      await Promise.all([
        cluster.start(["store-0"]),
        start(PROGRAMS.gateway, `--address ${address}`).says(/ready: /, WAIT_MS),
      ]);
      await cluster.stop(["store-1"], "SIGKILL");
      await Promise.all(checks.map((check) => check()));
      assert.doesNotMatch(errors, /Traceback|panic/);
    } finally {
      watch.close();
      await recording;
    }
  });

  it("lets rheactl keep and check a TTL", async () => {
    await kv.put("kept", "v", { ttlMs: 3_600_000 });
    for (const [line, code] of [
      ["put kept 1 --keep-ttl", 0],
      ["txn max-ttl kept 1h put kept 2 --keep-ttl", 0],
      ["txn check kept 2 put kept 2", 0],
      ["put absent 1 --keep-ttl", 1],
      ["txn max-ttl kept 1m del kept", 1],
      ["put kept 3 --keep-ttl --if-absent", 2],
    ] as const)
      assert.equal((await start(PROGRAMS.rheactl, line).ended).code, code, line);
    assert.deepEqual([String(await kv.get("kept")), Number.isFinite(await kv.ttl("kept"))], ["2", true]);
  });

  it("lets rheactl list, follow and break a lock, and keep a key alive", async () => {
    const rheactl = (line: string) => start(PROGRAMS.rheactl, line);
    const lock = kv.lock("jobs/nightly", { leaseMs: 86_400_000 });
    await lock.lock({ context: "dead" });
    await kv.put("alive", "v", { ttlMs: 600_000 });
    const [follower, keeper] = [
      rheactl("watch-lock jobs/nightly --limit 2"),
      rheactl("renew alive --ttl 3s --keep-alive -o json"),
    ];
    assert.match((await rheactl("locks --prefix jobs/").ended).out, /^NAME.*\njobs\/nightly +\d+ +24 h +dead\n$/);
    await Promise.all([follower.says(/held/, WAIT_MS), keeper.says(/ttlMs/, WAIT_MS)]);
    await kv.delete("alive");
    assert.equal((await rheactl(`break-lock jobs/nightly --if-token ${lock.fencingToken}`).ended).code, 0);
    assert.equal((await follower.ended).out, `held\t${lock.fencingToken}\tdead\nfree\n`);
    assert.deepEqual([(await keeper.ended).code, (await rheactl("renew alive --ttl 3s").ended).code], [9, 1]);
  });
});
