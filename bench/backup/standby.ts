/** A standby's first copy, lag and memory, and how long writes pause in a switchover. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { StandbyStatus } from "@rhea/backup";
import { runLoad } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";
import { freeAddresses } from "../../e2e/harness/hand-cluster.js";
import { until } from "../../e2e/harness/process.js";
import { withCluster, type LocalSubject } from "../kv/subject.js";
import { prepareWorkload } from "../kv/workload.js";
import { number, row, say } from "../report.js";
import { checkRows, generateRows } from "./data.js";
import { rheactl, start } from "./programs.js";

const WAIT_MS = 1_800_000;
const LAG_SAMPLE_MS = 200;
const WRITE_PAUSE_MS = 20;

interface Settings {
  readonly seconds: number;
  readonly keys: number;
}

async function startAgent({ cluster }: LocalSubject, repository: string, ...flags: string[]) {
  const [address = ""] = await freeAddresses(1);
  const agent = start(
    rheactl(cluster.status().pd, "backup", "run", "--to", repository, "--status-listen", address, ...flags),
  );
  const status = async () => {
    const response = await fetch(`http://${address}/status`).catch(() => undefined); // it may not listen yet
    return (await response?.json()) as { latestRestorableTime?: string; standby?: StandbyStatus } | undefined;
  };
  return {
    hasArchived: async () => (await status())?.latestRestorableTime !== undefined,
    appliedMs: async () => Date.parse((await status())?.standby?.appliedTime ?? ""),
    stop() {
      agent.stop();
      return agent.ended;
    },
  };
}

/** From the last write that `from` acknowledges to the first that `to` does. Throws if the last one is lost. */
async function writePauseSeconds(from: RheaClient, to: RheaClient): Promise<number> {
  const done = new AbortController();
  let last = { count: 0, atMs: NaN };
  const writing = (async () => {
    for (let count = 1; ; count++) {
      await from.put("bench/count", String(count), { signal: done.signal, timeoutMs: WAIT_MS });
      last = { count, atMs: performance.now() };
      await sleep(WRITE_PAUSE_MS);
    }
  })().catch(() => undefined);
  const found = Number(await to.getAndPut("bench/count", "0", { timeoutMs: WAIT_MS }));
  const seconds = (performance.now() - last.atMs) / 1000;
  done.abort();
  await writing;
  if (!(found >= last.count)) throw new Error(`write ${last.count} was acknowledged, but the new primary has ${found}`);
  return seconds;
}

async function measureSize(
  primary: LocalSubject,
  standby: LocalSubject,
  repository: string,
  mb: number,
  { seconds, keys }: Settings,
): Promise<void> {
  const report = (name: string, unit: string, measured: number, goal?: number): void =>
    row({ name: `standby, ${mb} MB: ${name}`, unit, measured, goal, better: "less" });
  await standby.client.deleteRange({ all: true });
  const { put } = await prepareWorkload(primary.client, { keys });
  await runLoad({ outstanding: 256, seconds: 3 }, put);
  const perSecond = (await runLoad({ outstanding: 256, seconds }, put)).perSecond / 4;
  const digest = await generateRows(mb, (batch) => primary.client.putAll(batch));

  const first = await startAgent(primary, repository);
  await until("the first base is archived", first.hasArchived, WAIT_MS);
  await first.stop();
  // The primary goes on serving until the standby asks to take over.
  const archiver = await startAgent(primary, repository, "--standby");
  const beganMs = Date.now();
  const follower = await startAgent(standby, repository, "--standby");
  await until("the first copy is applied", async () => (await follower.appliedMs()) > 0, WAIT_MS);
  report("first copy", "s", (Date.now() - beganMs) / 1000);
  const copiedMs = Date.now();
  await until("the standby has caught up", async () => (await follower.appliedMs()) > copiedMs, WAIT_MS);

  const load = runLoad({ perSecond, seconds: 4 * seconds }, put);
  let lagMs = 0;
  while ((await Promise.race([load, sleep(LAG_SAMPLE_MS)])) === undefined)
    lagMs = Math.max(lagMs, Date.now() - (await follower.appliedMs()));
  report("largest lag", "s", lagMs / 1000, 15);
  say(`    at ${number((await load).perSecond)} puts/s to ${number(keys)} keys, a quarter of the peak`);
  report("the follower's peak memory", "MiB", (await follower.stop()).peakMiB, 256);

  const successor = await startAgent(standby, repository);
  report("write pause in a switchover", "s", await writePauseSeconds(primary.client, standby.client), 30);
  await Promise.all([archiver.stop(), successor.stop()]);
  await checkRows("the promoted standby", standby.client.iterator({ prefix: "data/" }), digest);
}

export async function standby(folder: string, sizesMb: readonly number[], settings: Settings): Promise<void> {
  for (const mb of sizesMb)
    await withCluster((first) =>
      withCluster((second) => measureSize(first, second, join(folder, String(mb)), mb, settings)),
    );
}
