/** What keyspaces cost that nobody uses, and how soon they are back after a restart. */
import { setTimeout as sleep } from "node:timers/promises";
import { forEachConcurrently } from "@rhea/common";
import type { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { until } from "../../e2e/harness/process.js";
import { residentBytes, withCpu } from "../processes.js";
import { number, row, say } from "../report.js";
import { Connection } from "../../e2e/harness/etcd-connection.js";
import { withKeyspaceCluster, type System } from "./subjects.js";

/** In multiples of `--seconds`. */
const SETTLING = 6;
const AT_A_TIME = 16;
const RESTART_LIMIT_MS = 600_000;
const GOALS: Readonly<Record<number, { mib: number; cores?: number; seconds?: number }>> = {
  100: { mib: 400, cores: 0.1 },
  1000: { mib: 2048, seconds: 60 },
};

async function reportUse(name: string, pids: ReadonlyMap<string, number>, seconds: number, count = 0): Promise<void> {
  const { used } = await withCpu(pids, () => sleep(seconds * 1000));
  const cores = [...used.values()].reduce((sum, us) => sum + us, 0) / seconds / 1e6;
  const mib = [...pids.values()].reduce((sum, pid) => sum + (residentBytes(pid) ?? NaN), 0) / 2 ** 20;
  row({ name: `${name}: memory`, unit: "MiB", measured: mib, goal: GOALS[count]?.mib, better: "less" });
  row({ name: `${name}: CPU`, unit: "cores", measured: cores, goal: GOALS[count]?.cores, better: "less" });
}

/**
 * In its first minute a process still compiles, and collects the garbage of its start. The goals are for the time after
 * that.
 */
async function reportRest(name: string, pids: ReadonlyMap<string, number>, seconds: number, count = 0): Promise<void> {
  await reportUse(`${name}, first ${SETTLING * seconds} s`, pids, SETTLING * seconds);
  await reportUse(name, pids, 2 * seconds, count);
}

async function measure(cluster: KeyspaceCluster, count: number, seconds: number): Promise<void> {
  const { stores } = cluster;
  const nameOf = (index: number) => `tenant-${index}`;
  const ask = <T>(index: number, call: (connection: Connection) => Promise<T>) => {
    const connection = new Connection(cluster.endpointOf(stores[index % stores.length] ?? ""), nameOf(index));
    return call(connection).finally(() => connection.close());
  };
  const createdMs = performance.now();
  await forEachConcurrently([...Array(count).keys()], AT_A_TIME, async (index) => {
    await cluster.create(nameOf(index));
    await ask(index, (connection) => connection.put("name", Buffer.from(nameOf(index))));
  });
  const name = `Rhea: ${number(count)} idle keyspaces`;
  say(`${name}, created in ${number((performance.now() - createdMs) / 1000)} s`);
  await reportRest(name, cluster.pids, seconds, count);

  const members = [...cluster.pids.keys()];
  await cluster.stop(members, "SIGKILL");
  const beginMs = performance.now();
  await cluster.start(members);
  await forEachConcurrently([...Array(count).keys()], AT_A_TIME, async (index) => {
    const read = async () => [await ask(index, (connection) => connection.get("name"))];
    const [value] = await until(`${nameOf(index)} answers`, () => read().catch(() => undefined), RESTART_LIMIT_MS);
    if (value !== nameOf(index)) throw new Error(`${nameOf(index)} holds ${value ?? "nothing"} after the restart`);
  });
  const measured = (performance.now() - beginMs) / 1000;
  row({ name: `${name}: restart`, unit: "s", measured, goal: GOALS[count]?.seconds, better: "less" });
}

export async function idle(etcd: System | undefined, counts: readonly number[], seconds: number): Promise<void> {
  for (const count of counts) await withKeyspaceCluster((cluster) => measure(cluster, count, seconds));
  await etcd?.use(({ pids }) => reportRest(`${etcd.name}: one idle cluster`, pids, seconds));
}
