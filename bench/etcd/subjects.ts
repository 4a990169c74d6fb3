/** The two systems that are measured. Each use starts new servers. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { freeAddresses } from "../../e2e/harness/hand-cluster.js";
import { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { until } from "../../e2e/harness/process.js";
import { STORES, runThenStop } from "../kv/subject.js";
import { say } from "../report.js";

export interface Subject {
  /** `host:port` of all three; the leader's is the first. */
  readonly endpoints: readonly string[];
  /** Of all servers. */
  readonly pids: ReadonlyMap<string, number>;
}

export interface System {
  readonly name: string;
  use<T>(measure: (subject: Subject) => Promise<T>): Promise<T>;
}

/** After a failure the cluster's folder stays. */
export function withKeyspaceCluster<T>(
  use: (cluster: KeyspaceCluster) => Promise<T>,
  { canCut = false, spareStores = 0 } = {},
): Promise<T> {
  const cluster = new KeyspaceCluster({ canCut });
  let hasFailed = false;
  const run = async () => {
    try {
      await cluster.open(STORES, spareStores);
      return await use(cluster);
    } catch (error) {
      hasFailed = true;
      for (const line of [...cluster.crashed, `the logs stay below ${cluster.folder}`]) say(`    ${line}`);
      throw error;
    }
  };
  return runThenStop(run, () => cluster.close(hasFailed));
}

/** The keyspace `default`, which clients reach without a proxy. */
export const RHEA: System = {
  name: "Rhea",
  use: (measure) =>
    withKeyspaceCluster(async (cluster) => {
      // Turn off leader balancing, or the store under load could become a follower during the run.
      await (await cluster.admin()).setClusterConfig({ leaderBalanceLimit: 0, hotReadLimit: 0, hotWriteLimit: 0 });
      await cluster.create(DEFAULT_KEYSPACE);
      const { leader, voters } = await cluster.placementOf(DEFAULT_KEYSPACE);
      const stores = [leader, ...voters.filter((store) => store !== leader)];
      return measure({ endpoints: stores.map((store) => cluster.endpointOf(store)), pids: cluster.pids });
    }),
};

async function isLeader(endpoint: string): Promise<boolean> {
  const metrics = await fetch(`http://${endpoint}/metrics`).then((response) => response.text(), String);
  return /^etcd_server_is_leader 1$/m.test(metrics);
}

async function withEtcd<T>(
  program: string,
  moreFlags: readonly string[],
  measure: (subject: Subject) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const addresses = await freeAddresses(2 * STORES);
  const [clients, peers] = [addresses.slice(0, STORES), addresses.slice(STORES)];
  const members = clients.map((client, i) => {
    const flags = [
      ...[`--name=m${i}`, `--data-dir=${join(folder, `m${i}`)}`, "--logger=zap", "--log-level=fatal"],
      ...["listen-client-urls", "advertise-client-urls"].map((flag) => `--${flag}=http://${client}`),
      ...["listen-peer-urls", "initial-advertise-peer-urls"].map((flag) => `--${flag}=http://${peers[i] ?? ""}`),
      `--initial-cluster=${peers.map((peer, at) => `m${at}=http://${peer}`).join()}`,
    ];
    return spawn(program, [...flags, ...moreFlags], { stdio: ["ignore", "ignore", "inherit"] });
  });
  const ended = Promise.all(members.map((member) => once(member, "close")));
  const findLeader = async () => clients[(await Promise.all(clients.map(isLeader))).indexOf(true)];
  const run = async () => {
    const leader = await until("etcd has a leader", findLeader, 60_000);
    return measure({
      endpoints: [leader, ...clients.filter((client) => client !== leader)],
      pids: new Map(members.map(({ pid = 0 }, i) => [`m${i}`, pid])),
    });
  };
  return runThenStop(run, async () => {
    for (const member of members) member.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true, force: true });
  });
}

/** Three members of that program, with its defaults except for `flags`. */
export function etcdOf(program: string, flags: readonly string[] = []): System {
  const version = /Version: (\S+)/.exec(execFileSync(program, ["--version"], { encoding: "utf8" }))?.[1] ?? "";
  return { name: `etcd ${version}`, use: (measure) => withEtcd(program, flags, measure) };
}
