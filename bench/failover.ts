/** `npm run bench -- failover [--kills N]`: from SIGKILL of the leading store until the client can write again. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { runLoad, type Operation } from "@rhea/cli/load";
import type { Admin } from "@rhea/client";
import { until } from "../e2e/harness/process.js";
import { median } from "./kv/results.js";
import { withCluster, type LocalSubject } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const PUTS_PER_SECOND = 100;
const LIMIT_SECONDS = 60;
/**
 * The minimum time under load before a kill. It is randomized up to double, so kills fall anywhere between heartbeats.
 */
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
  const call = async (startMs: number): Promise<void> => {
    const isAfterKill = killedMs < Infinity;
    await put.call(startMs);
    if (!isAfterKill) return;
    answeredMs = Math.min(answeredMs, performance.now());
    stop.abort();
  };
  const kill = async () => {
    await sleep((1 + Math.random()) * REST_MS);
    const name = await until("the region has a leader", () => leaderName(client.admin));
    cluster.kill(name, "SIGKILL");
    killedMs = performance.now();
    return name;
  };
  const load = runLoad({ perSecond: PUTS_PER_SECOND, seconds: LIMIT_SECONDS, signal: stop.signal }, { call });
  const [name] = await Promise.all([kill(), load]).finally(() => stop.abort());
  return { name, ms: answeredMs - killedMs };
}

sayMachine(`failover: one region, ${PUTS_PER_SECOND} puts/s, ${kills} kills`);
const times: number[] = [];
// A new cluster each time: the operator waits ever longer before it restarts a store that keeps dying.
while (times.length < kills) {
  await withCluster(async (subject) => {
    const { put } = await prepareWorkload(subject.client, { keys: 1_000 });
    const { name, ms } = await killLeader(subject, put);
    times.push(ms);
    say(`    kill ${times.length}, ${name}: ${number(ms)} ms`);
  });
}
const name = "leader killed to next put";
row({ name: `${name}, median`, unit: "ms", measured: median(times), goal: 500, better: "less" });
row({ name: `${name}, worst of ${kills}`, unit: "ms", measured: Math.max(...times), goal: 1_500, better: "less" });
