/** `npm run bench -- distance`: how long bulk transfers take with a delay on every link, beside their time without. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { launchGateway } from "../../e2e/harness/gateway.js";
import type { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { etcdctl, startEtcd, stopEtcds } from "../../e2e/harness/real-etcd.js";
import { rheactl, start } from "../backup/programs.js";
import { withKeyspaceCluster } from "../etcd/subjects.js";
import { runThenStop } from "../kv/subject.js";
import { row, say, sayMachine, wholeNumber } from "../report.js";
import { interceptPackets } from "./faults.js";

const { values: flags } = parseArgs({ options: { "round-trip-ms": { type: "string", default: "30" } } });
const roundTripMs = wholeNumber("round-trip-ms", flags["round-trip-ms"]);
const setRoundTrip = await interceptPackets("distance");

const LARGE_VALUE = randomBytes(6e6);
const SPARE_STORE = "store-3";

type Time = (name: string, job: () => Promise<unknown>) => Promise<void>;

const text = (bytes: number): string => randomBytes(bytes / 2).toString("hex");
const ctl = (cluster: KeyspaceCluster, ...args: string[]) => start(rheactl(cluster.pdAddresses, ...args)).ended;

async function measureNative(cluster: KeyspaceCluster, time: Time): Promise<void> {
  const client = await cluster.client();
  const [file, archive] = [join(cluster.folder, "rows.jsonl"), join(cluster.folder, "archive")];
  const rows = Array.from({ length: 20_000 }, (_, i) => ({ key: `bulk/${i}`, value: text(1_000) }));
  await client.put("large", "");
  await time("put of 6 MB", () => client.put("large", LARGE_VALUE));
  await time("get of 6 MB", () => client.get("large"));
  await client.delete("large");
  await time("putAll", () => client.putAll(rows, { timeoutMs: 120_000 }));
  await time("export", () => ctl(cluster, "export", file));
  await time("import", () => ctl(cluster, "import", file));
  await time("backup", () => ctl(cluster, "backup", "run", "--once", "--to", archive));
  await client.deleteRange("bulk/", "bulk0");
  await time("restore", () => ctl(cluster, "restore", "--from", archive, "--prefix", "bulk/", "--yes"));
}

async function measureGateway(cluster: KeyspaceCluster, time: Time): Promise<void> {
  const gateway = await launchGateway(cluster.pdAddresses.join());
  const call = async (init: RequestInit): Promise<void> => {
    const response = await fetch(`${gateway.url}/v1/kv/large`, init);
    assert.ok(response.ok, `the gateway answered ${response.status}`);
    await response.arrayBuffer();
  };
  const run = async (): Promise<void> => {
    await time("gateway: put of 6 MB", () => call({ method: "PUT", body: LARGE_VALUE }));
    await time("gateway: get of 6 MB", () => call({ method: "GET" }));
  };
  await runThenStop(run, () => gateway.stop("SIGTERM").then(() => undefined));
}

async function measureKeyspace(cluster: KeyspaceCluster, time: Time): Promise<void> {
  const source = await startEtcd(join(cluster.folder, "source"));
  for (let batch = 0; batch < 40; batch++) {
    const puts = Array.from({ length: 125 }, (_, i) => `put k${batch}/${i} ${text(4_000)}\n`);
    await etcdctl(source, "txn", `\n${puts.join("")}\n\n`);
  }
  await time("keyspace import", () => ctl(cluster, "keyspace", "import", DEFAULT_KEYSPACE, "--from", source));
  await cluster.start([SPARE_STORE]);
  const { leader, voters } = await cluster.placementOf(DEFAULT_KEYSPACE);
  for (const [where, store] of Object.entries({ "at the leader": leader, relayed: SPARE_STORE })) {
    const endpoint = cluster.endpointOf(store);
    await time(`etcd port: put of 1 MB, ${where}`, () => etcdctl(endpoint, "put large", text(1e6)));
    await time(`etcd port: list, ${where}`, () => etcdctl(endpoint, "get k --prefix"));
  }
  const follower = voters.find((store) => store !== leader) ?? "";
  await time("moving a replica", () => cluster.movePeer(DEFAULT_KEYSPACE, follower, SPARE_STORE));
}

const undelayedSeconds = new Map<string, number>();

async function measureAll(cluster: KeyspaceCluster, delayMs: number): Promise<void> {
  const time: Time = async (name, job) => {
    const beginMs = performance.now();
    await job();
    const measured = (performance.now() - beginMs) / 1000;
    const baseline = undelayedSeconds.get(name);
    if (delayMs === 0) undelayedSeconds.set(name, measured);
    row({ name, unit: "s", measured, goal: baseline === undefined ? undefined : 1.5 * baseline + 2, better: "less" });
  };
  // Leaders stay where they are, and the spare store stays empty.
  const noBalancing = { leaderBalanceLimit: 0, regionBalanceLimit: 0, hotReadLimit: 0, hotWriteLimit: 0 };
  await (await cluster.admin()).setClusterConfig(noBalancing);
  await measureNative(cluster, time);
  await measureGateway(cluster, time);
  await runThenStop(() => measureKeyspace(cluster, time), stopEtcds);
}

sayMachine("distance: 3 stores on this machine, 20 MB unless stated");
for (const delayMs of [0, roundTripMs]) {
  say(`round trips of ${delayMs} ms`);
  setRoundTrip(delayMs);
  await withKeyspaceCluster((cluster) => measureAll(cluster, delayMs), { spareStores: 1 });
}
