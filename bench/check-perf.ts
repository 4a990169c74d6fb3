/**
 * `npm run bench -- check-perf [--load s|m|l|xl] [--etcd PROGRAM]`: `etcdctl check perf` against a keyspace's leader,
 * on newly started stores with mutual TLS. With `--etcd`, it then checks three members of etcd without TLS, which shows
 * what the machine allows: etcdctl never makes up for a request that it sent late.
 */
import { spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { parseArgs } from "node:util";
import type { Admin } from "@rhea/client";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
import { keyspaceRange } from "@rhea/proto";
import { until } from "../e2e/harness/process.js";
import { TlsCluster, untilReplicated } from "../e2e/harness/tls-cluster.js";
import { etcdOf } from "./etcd/subjects.js";
import { runThenStop } from "./kv/subject.js";
import { withCpu } from "./processes.js";
import { number, refuse, say, sayMachine } from "./report.js";

const KEYSPACE = "bench";
const LOADS = ["s", "m", "l", "xl"];

const { values: flags } = parseArgs({ options: { load: { type: "string", default: "m" }, etcd: { type: "string" } } });
if (!LOADS.includes(flags.load)) refuse("load", flags.load, `one of ${LOADS.join(", ")}`);

/** Prints etcdctl's verdicts and the servers' CPU time. Throws if etcdctl reaches no verdict. */
async function checkPerf(name: string, pids: ReadonlyMap<string, number>, args: readonly string[]): Promise<void> {
  const { result, used } = await withCpu(pids, () => {
    const child = spawn("etcdctl", [...args, "check", "perf", `--load=${flags.load}`]);
    return Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  });
  const [out, err] = result;
  if (!/^(PASS|FAIL)$/m.test(out)) throw new Error(`etcdctl check perf did not finish on ${name}: ${err.slice(-500)}`);
  say(name);
  for (const line of out.trim().split("\n")) say(`    ${line}`);
  say(`    CPU seconds: ${[...used].map(([server, us]) => `${server} ${number(us / 1e6)}`).join(", ")}`);
}

/** Returns etcdctl's flags for a client certificate of the new keyspace. */
async function createKeyspace(cluster: TlsCluster, admin: Admin): Promise<string[]> {
  const validity = { nowMs: Date.now(), validMs: 3_600_000, rng: nodeRng };
  const ca = await createCa({ name: KEYSPACE, isNameExact: true, ...validity });
  const settings = { clientCas: { certificates: [new X509Certificate(ca.certPem).raw] } };
  await admin.keyspaces.create(KEYSPACE, { settings }, { timeoutMs: 60_000 });
  const own = await issue({ ca, commonName: "root", dnsNames: [], ipAddresses: [], usages: "client", ...validity });
  const { caFile, certFile, keyFile } = await cluster.certificate("client", KEYSPACE);
  writeFileSync(certFile, own.certPem);
  writeFileSync(keyFile, own.keyPem);
  return [`--cacert=${caFile}`, `--cert=${certFile}`, `--key=${keyFile}`];
}

async function findLeader(admin: Admin) {
  const startKey = Buffer.from(keyspaceRange(KEYSPACE).start, "latin1");
  const [route] = (await admin.regions({ startKey, limit: 1 })).routes;
  if (!route?.region || !startKey.equals(route.region.startKey)) return undefined;
  return (await admin.stores()).find(({ store }) => store?.storeId === route.leader?.storeId)?.store ?? undefined;
}

async function checkKeyspace(cluster: TlsCluster): Promise<void> {
  const client = await cluster.open();
  // Turn off leader balancing, or the store under load could become a follower during the run.
  await client.admin.setClusterConfig({ leaderBalanceLimit: 0, hotReadLimit: 0, hotWriteLimit: 0 });
  const credentials = await createKeyspace(cluster, client.admin);
  await untilReplicated(client);
  const { name, etcdUrl } = await until("the keyspace has a leader", () => findLeader(client.admin));
  const pids = new Map([...cluster.processes].map(([member, { pid }]) => [member, pid]));
  await checkPerf(`a keyspace with TLS, led by ${name}`, pids, [`--endpoints=${etcdUrl}`, ...credentials]);
}

sayMachine(`etcdctl check perf --load=${flags.load}`);
const etcd = flags.etcd === undefined ? undefined : etcdOf(flags.etcd);
const tlsCluster = new TlsCluster([], ["--etcd.address", "127.0.0.1:0"]);
let closing: Promise<void> | undefined;
await runThenStop(
  () => checkKeyspace(tlsCluster),
  () => (closing ??= tlsCluster.close()),
);
await etcd?.use(({ endpoints: [leader = ""], pids }) =>
  checkPerf(`${etcd.name} without TLS`, pids, [`--endpoints=${leader}`]),
);
