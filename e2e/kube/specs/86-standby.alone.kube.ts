/**
 * Two clusters in two namespaces swap roles by `kubectl apply` alone. A bank tries both all the time, and etcdctl keeps
 * one certificate, watch and lease.
 */
import assert from "node:assert/strict";
import { spawn, type ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer, type AddressInfo } from "node:net";
import { pipeline } from "node:stream";
import { nodeRng } from "@rhea/common/env-node";
import { createCa } from "@rhea/operator";
import { folderPerSuite } from "@rhea/testkit";
import { stringify } from "yaml";
import { resource } from "../../harness/local-cluster.js";
import {
  auditBank,
  conditionOf,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  mustRun,
  note,
  PLUGIN,
  sleep,
  startBank,
  startS3,
  timed,
  until,
  useLane,
  type KeyspaceFiles,
  type Lane,
  type RheaClusterObject,
  type S3Server,
} from "../harness/index.js";

const WAIT_MS = 240_000;
const GUIDE = readFileSync(new URL("../../../docs/operating/standby.md", import.meta.url), "utf8");
const [STANDBY, PRIMARY] = [{ standby: { enabled: true } }, { standby: { enabled: false } }];

const secret = (name: string, stringData: object) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name },
  stringData,
});
const demo = (site: Lane) => site.rheaCluster("demo");
const endpointOf = (site: Lane) => `https://demo-etcd.${site.namespace}.svc:2379`;

async function untilReason(site: Lane, type: string, reason: string) {
  const isReached = (object: RheaClusterObject) =>
    object.status?.observedGeneration === object.metadata.generation && conditionOf(object, type)?.reason === reason;
  const object = await demo(site).until(`${type} is ${reason}`, isReached, WAIT_MS);
  note(`${site.namespace} ${reason}`, conditionOf(object, type)?.message ?? "");
  return object.status?.standby;
}

/** Waits until the cluster and the objects that refer to it are Ready in this role. */
async function untilRole(site: Lane, role: "Primary" | "Standby"): Promise<void> {
  await demo(site).until(`is the ${role}`, ({ status }) => status?.standby?.role === role, WAIT_MS);
  await demo(site).untilReady(WAIT_MS);
  const path = 'jsonpath={.items[*].status.conditions[?(@.status=="True")].reason}';
  const reasons = () => site.kubectl(["get", "rheakeyspace,rheadata", "-o", path]);
  const wanted = role === "Primary" ? "Ready Applied Applied" : "Standby Standby Standby";
  await until(`its objects are ${wanted}`, async () => (await reasons()) === wanted, WAIT_MS, {
    describe: () => site.kubectl(["get", "rheakeyspace,rheadata", "-o", "yaml"]),
    everyMs: 1_000,
  });
}

describe("a standby cluster", function () {
  this.timeout(3 * WAIT_MS);
  const east = useLane({ operator: true, namespace: "east" });
  const west = useLane({ namespace: "west" });
  const key = randomBytes(32).toString("hex");
  const children: ChildProcess[] = [];
  let s3: S3Server | undefined;
  const folder = folderPerSuite();
  let issuer: object;
  let clientCA: string | undefined;
  let files: KeyspaceFiles;
  let watched: () => string;
  let renewals: () => string;
  let [transfers, puts] = [0, 0];
  let routedTo = east;
  /** Like a DNS name that is moved, it affects only new connections. */
  const loadBalancer = createServer((socket) => {
    pipeline(socket, connect(2379, new URL(endpointOf(routedTo)).hostname), socket, () => undefined);
  });

  async function apply(site: Lane, changes: object = {}, bucket: object = {}): Promise<void> {
    const location = { url: `s3://${s3?.bucket ?? ""}/demo`, endpoint: s3?.endpoint, credentialsSecret: "bucket" };
    const common = { clusterName: "demo", deletionPolicy: "Delete" };
    const data = { ...common, prefix: "config/", data: { currency: "EUR" } };
    const documents = [
      secret("bucket", { ...s3?.env, key, ...bucket }),
      secret("issuer", issuer),
      resource("RheaCluster", "demo", {
        pd: { replicas: 1 },
        stores: { replicas: site === east ? 1 : 3 },
        regions: site === east ? { replicas: 1, maxKeys: 100 } : {},
        tls: { issuerSecret: "issuer" },
        etcd: { enabled: true, dnsNames: ["127.0.0.1"] },
        backup: { destination: { s3: location, encryptionKeySecret: "bucket" } },
        restoreFrom: { ifExists: true },
        ...changes,
      }),
      resource("RheaKeyspace", "tenant-a", { ...common, clientCA }),
      resource("RheaData", "native", data),
      resource("RheaData", "in-keyspace", { ...data, keyspaceName: "tenant-a" }),
    ];
    await site.kubectl(["apply", "-f", "-"], { input: documents.map((each) => stringify(each)).join("---\n") });
  }

  /** East's certificate, at either cluster. */
  const etcdAt = (site: Lane) => ({ ...files, endpoints: endpointOf(site) });
  const etcdctlFlags = () => [
    `--endpoints=https://127.0.0.1:${(loadBalancer.address() as AddressInfo).port}`,
    ...Object.entries({ cacert: "ca.crt", cert: "tls.crt", key: "tls.key" }).map(
      ([flag, file]) => `--${flag}=${folder(file)}`,
    ),
    "--dial-timeout=20s",
    "--command-timeout=20s",
  ];
  const etcdctl = (...args: string[]) => mustRun("etcdctl", [...etcdctlFlags(), ...args]);

  /** Returns a function that reads its output so far. */
  function startEtcdctl(...args: string[]): () => string {
    const child = spawn("etcdctl", [...etcdctlFlags(), ...args]);
    children.push(child);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += String(chunk)));
    return () => output;
  }

  /** Puts numbered keys, each until it is acknowledged. */
  async function putUntil(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; puts++) {
      const put = () => etcdctl("put", `n/${puts}`, "x");
      await until("a put is acknowledged", put, WAIT_MS);
      await sleep(500);
    }
  }

  async function switchOver(from: Lane, to: Lane, edit: () => Promise<void>): Promise<void> {
    const [old, next] = [await demo(from).connect(), await demo(to).connect()];
    const stop = new AbortController();
    const bank = startBank([old, next], stop.signal);
    const switching = async () => {
      await edit();
      const { seconds } = await timed(() => demo(to).untilCondition("Primary", "True", WAIT_MS));
      routedTo = to;
      note("from the second edit to the Primary condition", `${seconds} s`);
      await untilRole(to, "Primary");
      await untilRole(from, "Standby");
      await until("the bank has moved", async () => bank.acknowledged.at(-1)?.client === next, WAIT_MS);
    };
    await Promise.all([switching().finally(() => stop.abort()), bank.done, putUntil(stop.signal)]);

    const acknowledged = bank.acknowledged.toSorted((a, b) => a.number - b.number);
    assert.equal(new Set(acknowledged.map(({ number }) => number)).size, acknowledged.length, "a number was reused");
    assert.ok(acknowledged.every(({ number }) => number > transfers));
    const first = acknowledged.findIndex(({ client }) => client === next);
    const [lastOfOld, firstOfNext] = [acknowledged[first - 1], acknowledged[first]];
    assert.ok(lastOfOld && firstOfNext, "one of the clusters took no writes");
    assert.ok(!acknowledged.slice(first).some(({ client }) => client !== next), "both took writes");
    note("writes paused for", `${Math.round(firstOfNext.atMs - lastOfOld.atMs)} ms`);
    transfers = await auditBank(next);
    assert.ok(acknowledged.every(({ number }) => number <= transfers));
    await assert.rejects(old.put("late", "x", { timeoutMs: 2_000 }));
    assert.deepEqual(
      [String(await next.get("config/currency")), await etcdGet(etcdAt(to), "config/currency")],
      ["EUR", ["EUR"]],
    );
  }

  async function assertEtcdContinued(at: Lane): Promise<void> {
    const seen = () => [...new Set(watched().match(/^n\/\d+$/gm))];
    await until("the watch has caught up", async () => seen().includes(`n/${puts - 1}`), 120_000, {
      describe: async () => watched(),
    });
    assert.deepEqual(
      seen(),
      Array.from({ length: puts }, (_, number) => `n/${number}`),
    );
    const count = () => renewals().split("keepalived").length;
    const before = count();
    await until("the lease is renewed", async () => count() > before, 60_000, { describe: async () => renewals() });
    assert.deepEqual(await etcdGet(etcdAt(at), "leased"), ["x"]);
  }

  before(async function () {
    s3 = await startS3(this);
    await once(loadBalancer.listen(0, "127.0.0.1"), "listening");
    const { certPem, keyPem } = await createCa({ name: "company", nowMs: Date.now(), validMs: 1e11, rng: nodeRng });
    issuer = { "tls.crt": certPem, "tls.key": keyPem };
  });
  after(async () => {
    for (const child of children) child.kill();
    loadBalancer.close();
    await s3?.close();
  });

  it("refuses a wrong key, and follows with the right one", async () => {
    await apply(east);
    await demo(east).untilCondition("BackupHealthy", "True", WAIT_MS);
    files = await keyspaceFiles(east, "tenant-a");
    await apply(west, STANDBY, { key: randomBytes(32).toString("hex") });
    await demo(west).until(
      "names the key",
      (object) => /\bkey/.test(conditionOf(object, "Stalled")?.message ?? ""),
      WAIT_MS,
    );
    await apply(west, STANDBY);
    await untilRole(west, "Standby");
    await untilRole(east, "Primary");
    note("kubectl get", `\n${await west.kubectl(["get", "rheacluster", "-A"])}`);
    const status = await mustRun(process.execPath, [PLUGIN, "status", "demo", "-n", "west"]);
    assert.match(status, /role: Standby, epoch 1, \d+s behind/);
    note("kubectl rhea status", `\n${status}`);
  });

  it("serves an etcd client that is prepared as the guide says", async () => {
    const command = /kubectl (get secret .*)/.exec(GUIDE)?.[1] ?? "";
    const caOf = ({ namespace }: Lane) => mustRun("sh", ["-c", `kubectl -n ${namespace} ${command}`]);
    clientCA = (await caOf(east)) + (await caOf(west));
    await apply(east);
    await apply(west, STANDBY);
    for (const [name, text] of Object.entries(files)) writeFileSync(folder(name), text);
    const [, lease = ""] = (await etcdctl("lease", "grant", "90")).split(" ");
    await etcdctl("put", "leased", "x", `--lease=${lease}`);
    renewals = startEtcdctl("lease", "keep-alive", lease);
    watched = startEtcdctl("watch", "--prefix", "--rev=1", "n/");
  });

  it("switches over when the primary is edited first", async () => {
    await switchOver(east, west, async () => {
      await apply(east, STANDBY);
      await untilReason(east, "Ready", "WaitingForStandby");
      await apply(west, PRIMARY);
    });
    await assertEtcdContinued(west);
  });

  it("switches back when the standby is edited first", async () => {
    await switchOver(west, east, async () => {
      await apply(east);
      await untilReason(east, "Ready", "WaitingForPrimary");
      await apply(west, STANDBY);
    });
    await assertEtcdContinued(east);
  });

  it("is suspended and resumed as a standby, and deletes no data with its objects", async () => {
    await west.kubectl(["delete", "rheadata,rheakeyspace", "--all"]);
    await apply(west, { ...STANDBY, suspend: true });
    await demo(west).close();
    await until("all pods are gone", async () => (await demo(west).pods()).length === 0, WAIT_MS);
    await apply(west, STANDBY);
    await untilRole(west, "Standby");
  });

  it("fails over from a primary without the bucket, which is fenced when it gets it back", async () => {
    await apply(east, {}, { AWS_SECRET_ACCESS_KEY: "wrong" });
    await demo(east).untilCondition("BackupHealthy", "False", WAIT_MS);
    await apply(west, { standby: { enabled: false, failoverFromEpoch: 3 } });
    await untilRole(west, "Primary");
    routedTo = west;
    assert.ok((await untilReason(west, "Primary", "Serving"))?.promotedFromPoint);
    const [old, next] = [await demo(east).connect(), await demo(west).connect()];
    assert.equal(await auditBank(next), transfers);
    assert.deepEqual(await etcdGet(etcdAt(west), `n/${puts - 1}`), ["x"]);
    await old.put("diverged", "x");
    await etcdPut(etcdAt(east), "diverged", "x");
    await etcdPut(etcdAt(west), "kept", "x");

    await apply(east);
    assert.equal((await untilReason(east, "Stalled", "Superseded"))?.role, "Fenced");
    await demo(east).until("has archived", ({ status }) => status?.standby?.divergedPoint !== undefined, WAIT_MS);
    await assert.rejects(old.put("late", "x", { timeoutMs: 2_000 }));
  });

  it("fails back without the diverged writes", async () => {
    await apply(east, STANDBY);
    await untilRole(east, "Standby");
    await switchOver(west, east, async () => {
      await apply(west, STANDBY);
      await apply(east);
    });
    assert.equal(await (await demo(east).connect()).get("diverged"), undefined);
    assert.deepEqual([await etcdGet(files, "diverged"), await etcdGet(files, "kept")], [[], ["x"]]);
  });

  it("is scaled, restarted and deleted as a standby", async () => {
    await apply(west, { ...STANDBY, stores: { replicas: 4 } });
    await untilRole(west, "Standby");
    const resources = { requests: { cpu: "50m" } };
    const created = await demo(west).podsCreatedDuring(async () => {
      await apply(west, { ...STANDBY, stores: { replicas: 3, resources } });
      await untilRole(west, "Standby");
    });
    assert.ok(created.length >= 3, `only these pods were restarted: ${created.join()}`);
    await demo(west).remove(WAIT_MS);
  });
});
