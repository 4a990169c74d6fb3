/**
 * A conformance suite ("judge") with two kube-apiservers on a keyspace, undisturbed or while the cluster is changed as
 * the operator would.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { until } from "../harness/process.js";
import { serveKeyspace } from "../harness/proxy.js";
import { hear, reportOf, say, total, withCluster } from "./judge.js";

const FIRST = ["store-0", "store-1", "store-2"];
const ADDED = ["store-3", "store-4"];
const WAIT_LIMIT_MS = 120_000;

interface Change {
  readonly name: string;
  make(cluster: KeyspaceCluster, keyspace: string): Promise<void>;
}

async function restart(cluster: KeyspaceCluster, store: string): Promise<void> {
  const admin = await cluster.admin();
  const { storeId } = await cluster.infoOf(store);
  await admin.evictLeaders(storeId, { ttlMs: 2 * WAIT_LIMIT_MS });
  await until(`${store} leads nothing`, async () => (await cluster.infoOf(store)).leaderCount === 0, WAIT_LIMIT_MS);
  await cluster.stop([store], "SIGTERM");
  await cluster.start([store]);
  await until(
    `${store} has caught up`,
    async () => (await cluster.infoOf(store)).pendingPeerCount === 0,
    WAIT_LIMIT_MS,
  );
  await admin.releaseLeaders(storeId);
}

/** PD alone might leave so small a keyspace where it is. */
async function moveOnto(cluster: KeyspaceCluster, keyspace: string, store: string): Promise<void> {
  const { leader, voters } = await cluster.placementOf(keyspace);
  const from = [leader, ...voters].find((voter) => FIRST.includes(voter)) ?? leader;
  if (!voters.includes(store)) await cluster.movePeer(keyspace, from, store);
  await cluster.moveLeader(keyspace, store);
}

async function remove(cluster: KeyspaceCluster, keyspace: string, store: string): Promise<void> {
  await moveOnto(cluster, keyspace, store);
  const admin = await cluster.admin();
  const { storeId } = await cluster.infoOf(store);
  await admin.drainStore(storeId);
  await until(`${store} is empty`, async () => (await cluster.infoOf(store)).regionCount === 0, WAIT_LIMIT_MS);
  // PD refuses while the store still has what is left of a peer.
  await until(`${store} is removed`, () => admin.removeStore(storeId).catch(() => undefined), WAIT_LIMIT_MS);
  await cluster.stop([store], "SIGTERM");
}

const forEach = (stores: readonly string[], name: string, make: typeof remove): Change[] =>
  stores.map((store) => ({ name: `${store} ${name}`, make: (cluster, keyspace) => make(cluster, keyspace, store) }));

const CHANGES: readonly Change[] = [
  ...forEach(FIRST, "restarted", (cluster, _keyspace, store) => restart(cluster, store)),
  { name: "scaled to 5 stores", make: (cluster) => cluster.start(ADDED) },
  ...forEach(ADDED, "got a peer and leads", moveOnto),
  ...forEach(ADDED.toReversed(), "drained and removed", remove),
];

/** etcd's client logs each attempt that fails, also where the next one succeeds and the judge sees nothing. */
function sayFailedAttempts(): void {
  const counts = new Map<string, number>();
  for (const log of ["a.log", "b.log"].map((name) => join(reportOf("kube-apiserver"), name)).filter(existsSync)) {
    const attempts = readFileSync(log, "utf8").matchAll(/invoker failed.*"method":"([^"]*)".*"error":"(.*)"/g);
    for (const [, method = "", error = ""] of attempts) {
      const kind = `${method}: ${error.replace(/127\.0\.0\.1:\d+/g, "ADDRESS")}`;
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
    }
  }
  say(`    failed calls to the keyspace in the apiservers' logs:${counts.size === 0 ? " none" : ""}`);
  for (const [kind, count] of counts) say(`        ${count} x ${kind}`);
}

/** One run of the judge. Takes changes off the list for as long as its clients write. */
async function judgeRound(cluster: KeyspaceCluster, name: string, objects: number, changes: Change[]): Promise<void> {
  await cluster.create(name);
  const service = await serveKeyspace(name, () => cluster.readyEndpoints);
  let phase: "starting" | "writing" | "over" = "starting";
  const onLine = (line: string) => {
    if (line.includes("a kube-apiserver becomes ready")) phase = "writing";
    if (line.includes("delete half of them")) phase = "over";
  };
  const change = async () => {
    await until("the judge begins", () => Promise.resolve(phase !== "starting"), Infinity);
    for (let next; phase === "writing" && (next = changes.shift());) {
      await next.make(cluster, name);
      const { leader, voters } = await cluster.placementOf(name);
      say(`${next.name}; ${name} is on ${voters.toSorted().join(", ")}, led by ${leader}`);
    }
  };
  const args = ["--objects", String(objects), service.address];
  const heard = hear(cluster, { judge: "kube-apiserver", title: name, args, onLine }).finally(() => (phase = "over"));
  const outcomes = await Promise.allSettled([heard, change()]);
  service.close();
  sayFailedAttempts();
  for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
}

/** Under change the judge runs again, on a new keyspace, until every change was begun under its load. */
export function judgeApiserver(objects: number, isUnderChange: boolean, firstProgram?: string): Promise<void> {
  return withCluster({ stores: FIRST.length, spare: ADDED.length, firstProgram }, async (cluster) => {
    const changes = isUnderChange ? [...CHANGES] : [];
    let round = 0;
    do await judgeRound(cluster, `round-${++round}`, objects, changes);
    while (changes.length > 0 && total.failed === 0);
  });
}
