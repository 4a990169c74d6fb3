/**
 * Runs the traffic and model of etcd's robustness tests on a keyspace under faults, with padded values, while LevelDB
 * compacts and the backup agent runs.
 */
import { randomInt } from "node:crypto";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { DeepCompactions, SMALL_BUFFERS } from "../harness/compactions.js";
import type { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { until } from "../harness/process.js";
import { serveKeyspace } from "../harness/proxy.js";
import { hear, say, withCluster, withCommand } from "./judge.js";

/** Several election timeouts: the others go on without the victim, and it has to catch up. */
const AWAY_MS = 2_500;
const BETWEEN_MS = 1_000;
const PADDING_BYTES = 4_096;
/** Compactions below level 1 during a run. Each takes the next of that level's five or six tables. */
const COMPACTIONS = 6;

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
  const compactions = new DeepCompactions(cluster.stores, (store) => cluster.dataDirOf(store));
  // With four stores, one voter may have no replica of the ballast.
  const isEnough = async (done: readonly string[]) =>
    done.length >= 2 && (await cluster.placementOf(name)).voters.filter((voter) => done.includes(voter)).length >= 2;
  const stop = new AbortController();
  const client = await cluster.client();
  let compacting: Promise<void> | undefined;
  // The ballast begins with the traffic's first connection, because the judge may have to be built first.
  const onConnection = (store: string) => {
    compacting ??= compactions.force(client, COMPACTIONS, { isEnough, signal: stop.signal });
    compacting.catch(() => undefined); // awaited after the faults
    return [cluster.endpointOf(store)];
  };
  const endpoints = await Promise.all(cluster.stores.map((store) => serveKeyspace(name, () => onConnection(store))));
  // First the leader, then any other store.
  const hurt = async (_word: string, socket: Socket) => {
    await FAULTS[fault](cluster, (await cluster.placementOf(name)).leader, name);
    await sleep(BETWEEN_MS);
    const { leader } = await cluster.placementOf(name);
    const other = anyOf(cluster.stores.filter((store) => store !== leader));
    await FAULTS[fault](cluster, other, name);
    await compacting; // the traffic goes on until this command ends
    socket.end(`${fault}: the leader, then ${other}\n`);
  };
  try {
    await withCommand(hurt, (command) => {
      const addresses = endpoints.map(({ address }) => address).join();
      const args = ["--traffic", traffic, "--pad", String(PADDING_BYTES), "--hurt", command, addresses];
      const title = `${name}: traffic ${traffic}, ${stores} stores, ${fault}`;
      return hear(cluster, { judge: "etcd-robustness", title, args });
    });
  } finally {
    stop.abort();
    for (const endpoint of endpoints) endpoint.close();
  }
  say(`    compactions below level 1: ${JSON.stringify(compactions.counts())}`);
  await (await cluster.admin()).keyspaces.delete(keyspace);
}

export async function judgeRobustness(runs: readonly Run[]): Promise<void> {
  let count = 0;
  for (const stores of new Set(runs.map((run) => run.stores))) {
    await withCluster({ stores, canCut: true, storeFlags: SMALL_BUFFERS }, async (cluster) => {
      const agent = await cluster.startBackupAgent();
      try {
        for (const run of runs) if (run.stores === stores) await judgeRun(cluster, `run-${++count}`, run);
        await agent.untilArchived();
      } finally {
        await agent.stop();
      }
    });
  }
}
