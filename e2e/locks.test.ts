/** `rheactl lock` and `examples/election` as a user runs them, on real processes. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { suiteCluster } from "./harness/local-cluster.js";
import { PROGRAMS, isAlive, killAll, launch, until } from "./harness/process.js";

const CANDIDATE = fileURLToPath(new URL("../examples/election/candidate.mjs", import.meta.url));
/** Says the pid of a daemon that the command has started, and stays, also after one SIGINT. */
const STAYS = [
  "--",
  "sh",
  "-c",
  'trap "echo interrupted" INT; setsid sleep 600 >/dev/null 2>&1 & echo "child $! token $RHEA_FENCING_TOKEN."; wait; wait',
];

describe("locks on real processes", function () {
  this.timeout(180_000);
  const cluster = suiteCluster("locks");
  afterEach(killAll);
  const lock = (...args: string[]) => launch(PROGRAMS.rheactl, ["--pd", cluster.pd, "lock", ...args]);
  async function hold(...args: string[]) {
    const holder = lock(...args, ...STAYS);
    const [, pid, token] = await holder.says(/child (\d+) token (\d+)\./, 60_000);
    const childEnds = () => until("the command's child has ended", async () => !isAlive(Number(pid)));
    return { holder, pid: Number(pid), token: Number(token), childEnds };
  }

  it("rheactl lock runs one command at a time, passes on signals and exit codes, and no command outlives its lock", async () => {
    const kv = await cluster.start();
    const first = await hold("a", "--lease", "600s", "--context", "backup");
    const loser = await lock("a", "--wait", "0", "--", "echo", "ran").ended;
    assert.deepEqual([loser.code, loser.out], [3, ""]);
    assert.match(loser.err, /LOCK_HELD: lock "a" is held by "backup"/);
    const next = lock("a", "--", "sh", "-c", "echo $RHEA_FENCING_TOKEN; exit 7");
    assert.equal((await first.holder.stop("SIGTERM")).code, 143);
    process.kill(first.pid, "SIGKILL");
    const { code, out, err } = await next.ended;
    assert.deepEqual([code, Number(out) > first.token, err], [7, true, ""]);

    assert.equal((await lock("a", "--lease", "600s", "--", "/no/such/program").ended).code, 2);
    const left = await lock("a", "--", "sh", "-c", "sleep 600 >/dev/null 2>&1 & echo $!").ended;
    await until("what it left in the background has ended", async () => !isAlive(Number(left.out)));
    const killed = await hold("a", "--wait", "0", "--lease", "600s");
    // Passing a signal on shows that rheactl is through with starting the command.
    killed.holder.kill("SIGINT");
    await killed.holder.says(/interrupted/);
    killed.holder.kill("SIGKILL");
    await killed.childEnds();

    const worker = `trap "echo saved; exit" TERM; echo working; tail -f /dev/null & wait`;
    const scripted = lock(
      "c",
      "--",
      "sh",
      "-c",
      `trap "echo reopened" USR1 USR2; sh -c '${worker}' & while wait; [ $? != 0 ]; do :; done`,
    );
    await scripted.says(/working/, 60_000);
    for (const [signal, said] of [
      ["SIGUSR1", /reopened/],
      ["SIGUSR2", /reopened\nreopened/],
    ] as const) {
      scripted.kill(signal);
      await scripted.says(said);
    }
    assert.deepEqual(await scripted.stop("SIGTERM"), {
      code: 143,
      out: "working\nreopened\nreopened\nsaved\n",
      err: "",
    });

    const paused = await hold("b", "--lease", "6s");
    paused.holder.kill("SIGSTOP");
    await kv.lock("b", { leaseMs: 600_000 }).lock({ timeoutMs: 40_000 });
    const lost = await paused.holder.stop("SIGCONT");
    assert.deepEqual([lost.code, /LOCK_LOST/.test(lost.err)], [9, true], lost.err);
    await paused.childEnds();
  });

  it("examples/election hands the lead to the next candidate @long", async () => {
    const kv = await cluster.start();
    const ada = launch(CANDIDATE, ["ada", cluster.pd, "600000"]);
    await ada.says(/ada leads/, 60_000);
    const grace = launch(CANDIDATE, ["grace", cluster.pd, "600000"]);
    await grace.says(/the leader is ada/, 60_000);
    assert.equal((await ada.stop("SIGINT")).code, 0);
    await until("grace reports", async () => (await kv.get("example/report"))?.includes("grace"));
    assert.equal((await grace.stop("SIGTERM")).code, 0);
  });
});
