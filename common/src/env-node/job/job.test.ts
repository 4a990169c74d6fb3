import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Job } from "./job.js";
import { listProcesses } from "./processes.js";

/** Says its pid, and keeps the job's output open. */
const STAYS = `sh -c 'echo $$; exec tail -f /dev/null'`;

async function start(script: string) {
  const job = new Job(["sh", "-c", script], { stdio: ["ignore", "pipe", "ignore"], isGuarded: false });
  const output = createInterface({ input: job.child.stdout! });
  const lines: string[] = [];
  const closed = once(
    output.on("line", (line) => lines.push(line)),
    "close",
  ).then(() => lines.slice(1));
  await once(output, "line");
  return { job, closed, pid: Number(lines[0]) };
}

describe("a job", () => {
  for (const [what, script] of [
    ["in a group of its own", `timeout 600 ${STAYS}; exit`],
    ["in a session of its own, without the environment", `env -i setsid ${STAYS}; exit`],
    ["that has become a daemon", `(setsid ${STAYS} &); tail -f /dev/null`],
  ] as const)
    it(`is killed with a process ${what}`, async () => {
      const { job, closed } = await start(script);
      assert.deepEqual(job.kill(), []);
      assert.deepEqual([await job.exitCode, await closed], [137, []]);
    });

  it("can spare its daemons, and kills no other job", async () => {
    const [{ job, pid, closed }, other] = [await start(`setsid ${STAYS} &`), await start(STAYS)];
    await job.exitCode;
    job.kill("spare");
    assert.ok(listProcesses().some((one) => one.pid === pid));
    job.kill();
    await closed;
    other.job.signal("SIGTERM");
    assert.equal(await other.job.exitCode, 143);
  });

  it("is waited for until the children of a stopped script have cleaned up", async () => {
    // The child says the worker's pid, because one that started after the signal would stay.
    const worker = `trap "echo saved; exit" TERM; sh -c "echo $$; exec tail -f /dev/null" & wait`;
    const { job, pid, closed } = await start(`timeout 600 sh -c '${worker}'; exit`);
    job.signal("SIGTERM");
    await job.drain(60_000);
    assert.ok(!listProcesses().some((one) => one.pid === pid));
    assert.equal((await closed)[0], "saved");
  });

  it("is not waited for beyond the grace time", async () => {
    const { job, closed } = await start(`${STAYS} &`);
    await job.drain(0);
    job.kill();
    await closed;
  });

  it("is found by ps too", async () => {
    const { job, pid } = await start(STAYS);
    const found = listProcesses("darwin").find((one) => one.pid === pid);
    job.kill();
    assert.deepEqual(
      [found?.group, found?.inherited("RHEA_JOBS="), found?.inherited("absent=")],
      [job.child.pid, true, false],
    );
  });
});
