/** Runs the traffic and model of etcd's robustness tests on a keyspace under faults. */
import { randomInt } from "node:crypto";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { until } from "../harness/process.js";
import { serveKeyspace } from "../harness/proxy.js";
import { hear, withCluster, withCommand } from "./judge.js";

/** Several election timeouts: the others go on without the victim, and it has to catch up. */
const AWAY_MS = 2_500;
const BETWEEN_MS = 1_000;

const anyOf = (stores: readonly string[]): string => stores[randomInt(stores.length)] ?? "";

/** Each is over when it resolves. */
const FAULTS = {
  async killed(cluster, store) {
    await cluster.stop([store], "SIGKILL");
    await sleep(AWAY_MS / 2);
    await cluster.start([store]);
  },
  async stopped(cluster, store) {
    cluster.signal(store, "SIGSTOP");
    await sleep(AWAY_MS);
    cluster.signal(store, "SIGCONT");
  },
  async "cut off"(cluster, store, keyspace) {
    const heal = cluster.cutOff(store);
    try {
      await sleep(AWAY_MS);
      // Also verifies that the partition is effective.
      await until(
        `another store than ${store} leads`,
        async () => (await cluster.placementOf(keyspace)).leader !== store,
      );
    } finally {
      heal();
    }
  },
  async "leader moved"(cluster, _store, keyspace) {
    const { leader, voters } = await cluster.placementOf(keyspace);
    await cluster.moveLeader(keyspace, anyOf(voters.filter((voter) => voter !== leader)));
  },
  async "peer moved"(cluster, store, keyspace) {
    const { voters } = await cluster.placementOf(keyspace);
    const to = anyOf(cluster.stores.filter((other) => !voters.includes(other)));
    await cluster.movePeer(keyspace, voters.includes(store) ? store : anyOf(voters), to);
  },
} satisfies Record<string, (cluster: KeyspaceCluster, store: string, keyspace: string) => Promise<void>>;

export interface Run {
  /** With 4, one endpoint has no replica. */
  readonly stores: 3 | 4;
  readonly traffic: "kubernetes" | "etcd";
  readonly fault: keyof typeof FAULTS;
}

/**
 * All 18 kinds of run in turn, so that the first five have every fault already. Three stores leave no room to move a
 * peer.
 */
export function planRuns(count: number): Run[] {
  const faults = Object.keys(FAULTS) as Run["fault"][];
  const kinds = ([4, 3] as const).flatMap((stores) =>
    [...faults, ...faults]
      .map((fault, i): Run => ({ stores, fault, traffic: i % 2 === 0 ? "kubernetes" : "etcd" }))
      .filter(({ fault }) => stores === 4 || fault !== "peer moved"),
  );
  return Array.from({ length: Math.ceil(count / kinds.length) }, () => kinds)
    .flat()
    .slice(0, count);
}

async function judgeRun(cluster: KeyspaceCluster, name: string, { stores, traffic, fault }: Run): Promise<void> {
  const keyspace = await cluster.create(name);
  const endpoints = await Promise.all(
    cluster.stores.map((store) => serveKeyspace(name, () => [cluster.endpointOf(store)])),
  );
  // First the leader, then any other store.
  const hurt = async (_word: string, socket: Socket) => {
    await FAULTS[fault](cluster, (await cluster.placementOf(name)).leader, name);
    await sleep(BETWEEN_MS);
    const { leader } = await cluster.placementOf(name);
    const other = anyOf(cluster.stores.filter((store) => store !== leader));
    await FAULTS[fault](cluster, other, name);
    socket.end(`${fault}: the leader, then ${other}\n`);
  };
  try {
    await withCommand(hurt, (command) => {
      const args = ["--traffic", traffic, "--hurt", command, endpoints.map(({ address }) => address).join()];
      const title = `${name}: traffic ${traffic}, ${stores} stores, ${fault}`;
      return hear(cluster, { judge: "etcd-robustness", title, args });
    });
  } finally {
    for (const endpoint of endpoints) endpoint.close();
  }
  await (await cluster.admin()).keyspaces.delete(keyspace);
}

export async function judgeRobustness(runs: readonly Run[]): Promise<void> {
  let count = 0;
  for (const stores of new Set(runs.map((run) => run.stores))) {
    await withCluster({ stores, canCut: true }, async (cluster) => {
      for (const run of runs) if (run.stores === stores) await judgeRun(cluster, `run-${++count}`, run);
    });
  }
}
