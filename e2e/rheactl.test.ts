/** `rheactl bench`, `top` and `check` on real processes. Runs the built programs. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough, Readable, Writable } from "node:stream";
import { setTimeout } from "node:timers/promises";
import type { Target } from "@rhea/cli";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { suiteCluster } from "./harness/local-cluster.js";
import { killAll, launch, PROGRAMS, run, until } from "./harness/process.js";

// The await makes mocha import this file instead of requiring it, so it shares its modules with the commands that are
// loaded on demand.
const { runCli } = await import("@rhea/cli");

interface Bench {
  readonly total: { readonly succeeded: number; readonly failed: number };
  readonly errors: object;
}

interface Top {
  readonly regions: readonly { readonly perSecond: { readonly keysWritten: number } }[];
}

/** A real client that answers each get with what the one before it found. */
async function connectStale(target: Target): Promise<RheaClient> {
  const client = await connect(target);
  const before = new Map<unknown, Buffer | undefined>();
  return {
    ...client,
    async get(key) {
      const [stale, fresh] = [before.get(key), await client.get(key)];
      before.set(key, fresh);
      return stale ?? fresh;
    },
  };
}

describe("the tools of rheactl", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("tools");
  afterEach(killAll);

  it("measure, show and check a cluster, catch stale reads, and leave only the keys of others", async () => {
    const kv = await cluster.start();
    await kv.put("team/theirs", "1");
    const flags = ["--pd", cluster.pd, "--timeout", "60s", "-o", "json"];
    const own = [...flags, "--prefix", "team/"];

    // A starved cluster falls behind any fixed rate, and the client then sheds calls beyond 256 outstanding ones. So
    // the run at a fixed rate makes fewer calls than that, and the endless run is a closed loop.
    const pace = "--rate 200 --keys 100 --mix put=8,get,scan --duration 1s".split(" ");
    const paced = await run(PROGRAMS.rheactl, ["bench", ...own, ...pace], { timeoutMs: 60_000 });
    assert.equal(paced.code, 0, paced.out + paced.err);
    assert.equal((JSON.parse(paced.out) as Bench).total.succeeded, 200);

    const load = "--concurrency 2 --keys 100 --mix put=8,get,scan --duration 600s".split(" ");
    const bench = launch(PROGRAMS.rheactl, ["bench", ...own, ...load, "--progress"]);
    const checked = await run(PROGRAMS.rheactl, ["check", ...own, "--duration", "2s"], { timeoutMs: 60_000 });
    assert.equal(checked.code, 0, checked.out + checked.err);
    await bench.says(/[1-9]\d* calls/, 60_000);
    const isWritten = async () => (await kv.admin.regions({ withHealth: true })).health[0]?.traffic?.keysWritten;
    await until(
      "top shows the writes",
      async () => {
        if (!(await isWritten())) return false;
        const { out } = await run(PROGRAMS.rheactl, ["top", ...flags]);
        return (JSON.parse(out) as Top).regions.some(({ perSecond }) => perSecond.keysWritten > 0);
      },
      60_000,
    );
    const { code, out } = await bench.stop("SIGINT");
    const { total, errors } = JSON.parse(out) as Bench;
    assert.deepEqual([code, total.succeeded > 0, total.failed, errors], [130, true, 0, {}]);

    let said = "";
    const output = new Writable({
      write(chunk: Buffer, _encoding, done) {
        said += chunk.toString();
        done();
      },
    });
    const caught = await runCli(["check", ...own], {
      env: {},
      cwd: cluster.folder,
      projectRoot: cluster.folder,
      stdin: Readable.from([]),
      stdout: output,
      stderr: output,
      isTerminal: false,
      connect: connectStale,
      connectAdmin: () => assert.fail("a user with grants has no administration"),
      now: () => performance.now(),
      sleep: (ms) => setTimeout(ms),
    });
    assert.equal(caught, 6, said);
    assert.match(said, /"verdict": "violation"[^]*would answer/);
    assert.deepEqual(
      (await kv.scan()).map(({ key }) => String(key)),
      ["team/theirs"],
    );
  });

  it("write no key of an atomic import if one changes while it asks", async () => {
    const kv = await cluster.start();
    writeFileSync(join(cluster.folder, "next.jsonl"), '{"key":"a","value":"1"}\n{"key":"b","value":"1"}');
    const output = new PassThrough({ encoding: "utf8" });
    async function* answer(): AsyncGenerator<string> {
      await kv.put("b", "theirs");
      yield "yes\n";
    }
    await runCli(["import", "--atomic", "next.jsonl", "--pd", cluster.pd], {
      env: {},
      cwd: cluster.folder,
      projectRoot: cluster.folder,
      stdin: Readable.from(answer()),
      stdout: output,
      stderr: output,
      isTerminal: true,
      connect,
      connectAdmin: () => assert.fail("an import needs no administration"),
      now: () => performance.now(),
      sleep: (ms) => setTimeout(ms),
    });
    assert.match(String(output.read()), /\+ b: 1\nType yes to write 2 keys: .*CONDITION_FAILED.*key "b" has changed/s);
    assert.deepEqual((await kv.multiGet(["a", "b"])).map(String), ["undefined", "theirs"]);
  });
});
