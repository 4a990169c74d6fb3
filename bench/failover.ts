/** `npm run bench -- failover [--kills N]`: from SIGKILL of the leading store until the client can write again. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Admin } from "@rhea/client";
import { until } from "../e2e/harness/process.js";
import { median } from "./kv/results.js";
import { withCluster, type LocalSubject } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { runLoad, type Operation } from "./load.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const PUTS_PER_SECOND = 100;
/** The operator waits up to 30 s before it restarts a store that keeps dying. */
const LIMIT_MS = 120_000;
/** Load before a kill, at random up to twice that: so that kills fall anywhere between two heartbeats. */
const REST_MS = 500;

const { values: flags } = parseArgs({ options: { kills: { type: "string", default: "20" } } });
const kills = wholeNumber("kills", flags.kills);

async function leaderName(admin: Admin): Promise<string | undefined> {
  const [{ routes }, stores] = await Promise.all([admin.regions(), admin.stores()]);
  return stores.find(({ store }) => store?.storeId === routes[0]?.leader?.storeId)?.store?.name;
}

/** Returns who was killed, and the ms until the first answer to a put that was sent after the kill. */
async function killLeader({ client, cluster }: LocalSubject, put: Operation) {
  let [killedMs, answeredMs] = [Infinity, Infinity];
  const stop = new AbortController();
  const call = async (): Promise<void> => {
    const isAfterKill = killedMs < Infinity;
    await put.call();
    if (!isAfterKill) return;
    answeredMs = Math.min(answeredMs, performance.now());
    stop.abort();
  };
  const kill = async () => {
    await sleep((1 + Math.random()) * REST_MS);
    const name = await until("the region has a leader", () => leaderName(client.admin));
    const pid = cluster.status().processes.find((each) => each.name === name)?.pid;
    cluster.kill(name, "SIGKILL");
    killedMs = performance.now();
    return { name, pid };
  };
  const load = runLoad({ perSecond: PUTS_PER_SECOND, seconds: LIMIT_MS / 1000, signal: stop.signal }, { call });
  const [killed] = await Promise.all([kill(), load]).finally(() => stop.abort());
  return { ...killed, ms: answeredMs - killedMs };
}

async function untilCaughtUp({ client, cluster }: LocalSubject, name: string, oldPid: number | undefined) {
  await cluster.until(`${name} is back`, LIMIT_MS, ({ isReady, processes }) => {
    return isReady && processes.some((each) => each.name === name && each.pid !== undefined && each.pid !== oldPid);
  });
  const backMs = performance.now();
  const hasCaughtUp = async (): Promise<boolean> => {
    const sinceMs = performance.now() - backMs;
    const [health] = (await client.admin.regions({ withHealth: true })).health;
    // An older report may not know of the kill.
    return health !== undefined && health.fullyReplicated && health.reportedMsAgo < sinceMs;
  };
  await until(`${name} has caught up`, hasCaughtUp, LIMIT_MS);
}

sayMachine(`failover: one region, ${PUTS_PER_SECOND} puts/s, ${kills} kills`);
await withCluster(async (subject) => {
  const { put } = await prepareWorkload(subject.client);
  const times: number[] = [];
  while (times.length < kills) {
    const { name, pid, ms } = await killLeader(subject, put);
    times.push(ms);
    say(`    kill ${times.length}, ${name}: ${number(ms)} ms`);
    await untilCaughtUp(subject, name, pid);
  }
  const name = "leader killed to next put";
  row({ name: `${name}, median`, unit: "ms", measured: median(times), goal: 500, better: "less" });
  row({ name: `${name}, worst of ${kills}`, unit: "ms", measured: Math.max(...times), goal: 1_500, better: "less" });
});
