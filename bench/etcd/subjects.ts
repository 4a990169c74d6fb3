/** The two systems that are measured. Each use starts new servers. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_KEYSPACE, type KeyspaceSettingsInit } from "@rhea/proto";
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
  /** Ends all servers with SIGKILL. */
  kill(): Promise<void>;
  /** Starts them again on their data. Another one may lead afterwards. */
  start(): Promise<void>;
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
export const rheaWith = (settings: KeyspaceSettingsInit): System => ({
  name: "Rhea",
  use: (measure) =>
    withKeyspaceCluster(async (cluster) => {
      // Turn off leader balancing, or the store under load could become a follower during the run.
      await (await cluster.admin()).setClusterConfig({ leaderBalanceLimit: 0, hotReadLimit: 0, hotWriteLimit: 0 });
      await cluster.create(DEFAULT_KEYSPACE, settings);
      const { leader, voters } = await cluster.placementOf(DEFAULT_KEYSPACE);
      const stores = [leader, ...voters.filter((store) => store !== leader)];
      const members = [...cluster.pids.keys()];
      return measure({
        endpoints: stores.map((store) => cluster.endpointOf(store)),
        get pids() {
          return cluster.pids;
        },
        kill: () => cluster.stop(members, "SIGKILL"),
        start: () => cluster.start(members),
      });
    }),
});

export const RHEA = rheaWith({});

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
  const startMember = (client: string, i: number) => {
    const flags = [
      ...[`--name=m${i}`, `--data-dir=${join(folder, `m${i}`)}`, "--logger=zap", "--log-level=fatal"],
      ...["listen-client-urls", "advertise-client-urls"].map((flag) => `--${flag}=http://${client}`),
      ...["listen-peer-urls", "initial-advertise-peer-urls"].map((flag) => `--${flag}=http://${peers[i] ?? ""}`),
      `--initial-cluster=${peers.map((peer, at) => `m${at}=http://${peer}`).join()}`,
    ];
    // etcd takes settings from every variable that begins with ETCD_.
    const env = { PATH: process.env["PATH"] };
    const child = spawn(program, [...flags, ...moreFlags], { env, stdio: ["ignore", "ignore", "inherit"] });
    return { child, ended: once(child, "close") };
  };
  let members = clients.map(startMember);
  const kill = async () => {
    for (const { child } of members) child.kill("SIGKILL");
    await Promise.all(members.map(({ ended }) => ended));
  };
  const findLeader = async () => clients[(await Promise.all(clients.map(isLeader))).indexOf(true)];
  const run = async () => {
    const leader = await until("etcd has a leader", findLeader, 60_000);
    return measure({
      endpoints: [leader, ...clients.filter((client) => client !== leader)],
      get pids() {
        return new Map(members.map(({ child: { pid = 0 } }, i) => [`m${i}`, pid]));
      },
      kill,
      async start() {
        members = clients.map(startMember);
        await until("etcd has a leader", findLeader, 600_000);
      },
    });
  };
  return runThenStop(run, async () => {
    await kill();
    rmSync(folder, { recursive: true, force: true });
  });
}

/** Three members of that program, with its defaults except for `flags`. */
export function etcdOf(program: string, flags: readonly string[] = []): System {
  const version = /Version: (\S+)/.exec(execFileSync(program, ["--version"], { encoding: "utf8" }))?.[1] ?? "";
  return { name: `etcd ${version}`, use: (measure) => withEtcd(program, flags, measure) };
}
