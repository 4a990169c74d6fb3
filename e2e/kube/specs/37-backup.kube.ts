/**
 * A cluster that archives to S3 loses its namespace and volumes. One file brings it back, with the kube-apiserver that
 * it stores.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { stringify } from "yaml";
import { CONFIG_MAPS, configMap, list } from "../../etcd-judges/kube-apiserver/config-maps.js";
import { Apiserver, writeCredentials } from "../../etcd-judges/kube-apiserver/server.js";
import { resource } from "../../harness/local-cluster.js";
import {
  checksum,
  conditionOf,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  killContainer,
  note,
  startNumberedWrites,
  timed,
  until,
  useLane,
  startS3,
  type Checksum,
  type KubeObject,
  type NumberedWrites,
  type Pod,
  type S3Server,
} from "../harness/index.js";

const MAX_LOSS_MS = 15_000;
const DATA = { start: "data/", end: "data0" };

type Backup = KubeObject & { readonly status?: { readonly phase?: string; readonly id?: string } };

describe("backup and restore", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const folder = folderPerSuite();
  const encryptionKey = randomBytes(32).toString("hex");
  const apiserver = new Apiserver();
  let s3: S3Server | undefined;
  let native: NumberedWrites, objects: NumberedWrites;
  let data: Checksum;
  let atLoss: { readonly timeMs: number; readonly resourceVersion: number; readonly sequence: number };

  /** Applies everything as one file. */
  async function applyFile(more: object = {}): Promise<void> {
    assert.ok(s3);
    const destination = {
      s3: { url: `s3://${s3.bucket}/demo`, endpoint: s3.endpoint, credentialsSecret: "bucket" },
      encryptionKeySecret: "bucket",
    };
    const labels = { "rheakv.io/e2e": "story", "pod-security.kubernetes.io/enforce": "restricted" };
    const documents = [
      { apiVersion: "v1", kind: "Namespace", metadata: { name: lane.namespace, labels } },
      { apiVersion: "v1", kind: "Secret", metadata: { name: "bucket" }, stringData: { ...s3.env, key: encryptionKey } },
      resource("RheaCluster", "demo", {
        pd: { replicas: 1 },
        stores: { replicas: 3 },
        tls: { enabled: true },
        etcd: { enabled: true },
        backup: { destination, allowedRestores: [{ name: "copy", keyspace: "kube" }] },
        ...more,
      }),
      resource("RheaKeyspace", "kube", { clusterName: "demo" }),
    ];
    await lane.kubectl(["apply", "-f", "-"], { input: documents.map((each) => stringify(each)).join("---\n") });
  }

  async function startApiserver(name: string): Promise<void> {
    const files = await keyspaceFiles(lane, "kube");
    const flags = Object.entries({ cafile: "ca.crt", certfile: "tls.crt", keyfile: "tls.key" }).map(([flag, file]) => {
      writeFileSync(folder(file), files[file] ?? "", { mode: 0o600 });
      return `--etcd-${flag}=${folder(file)}`;
    });
    await apiserver.start("kube-apiserver", folder(), name, [files["endpoints"] ?? ""], flags);
  }

  function assertLoss(what: string, writes: NumberedWrites, surviving: readonly number[]): void {
    const lostMs = writes.lostMs(surviving, atLoss.timeMs);
    note(what, `${surviving.length} of ${writes.count()} restored, the last ${(lostMs / 1000).toFixed(1)} s lost`);
    assert.ok(lostMs < MAX_LOSS_MS, `${what}: the last ${lostMs} ms are lost`);
  }

  before(async function () {
    s3 = await startS3(this);
    writeCredentials(folder());
  });
  after(async () => {
    apiserver.kill();
    await s3?.close();
  });

  it("archives native keys and a kube-apiserver's keyspace, and shows the window and the verification", async () => {
    await applyFile();
    await demo.untilReady(120_000);
    const client = await demo.connect();
    await client.putAll(Array.from({ length: 2_000 }, (_, at) => ({ key: `data/${at}`, value: `${at}`.padEnd(500) })));
    data = await checksum(client, DATA);
    native = startNumberedWrites((number) => client.put(`load/${number}`, `${number}`), 20);
    await startApiserver("original");
    objects = startNumberedWrites(
      (number) => apiserver.expect(201, "POST", CONFIG_MAPS, configMap(`c-${number}`, `${number}`)),
      100,
    );
    await demo.untilCondition("BackupHealthy", "True", 60_000);
    const { status } = await demo.until(
      "a backup is verified",
      (c) => c.status?.backup?.lastVerifiedTime !== undefined,
      60_000,
    );
    const { earliestRestorableTime = "", latestRestorableTime = "" } = status?.backup ?? {};
    assert.ok(Date.parse(earliestRestorableTime) <= Date.parse(latestRestorableTime), JSON.stringify(status?.backup));
  });

  it("restores a RheaBackup into another RheaKeyspace while the original serves", async () => {
    const original = await keyspaceFiles(lane, "kube");
    await etcdPut(original, "k", "before");
    await lane.apply(resource("RheaBackup", "manual", { clusterName: "demo" }));
    const status = async () => (await lane.get<Backup>("RheaBackup", "manual"))?.status;
    const id = await until("the backup has an ID", async () => (await status())?.id, 60_000, {
      describe: async () => JSON.stringify(await status()),
    });
    assert.equal((await status())?.phase, "Completed");
    await etcdPut(original, "k", "after");
    await lane.apply(resource("RheaKeyspace", "copy", { clusterName: "demo", restoreFrom: { keyspace: "kube", id } }));
    assert.deepEqual(await etcdGet(await keyspaceFiles(lane, "copy"), "k"), ["before"]);
    assert.deepEqual(await etcdGet(original, "k"), ["after"]);
  });

  it("loses the namespace and all volumes", async () => {
    await until(
      "both loads are older than the allowed loss",
      () => Promise.resolve(objects.lostMs([], Date.now()) > MAX_LOSS_MS + 5_000),
      30_000,
    );
    const client = await demo.connect();
    const timeMs = Date.now();
    // A real disaster gives the agent no time for a last round.
    await killContainer(await lane.get<Pod>("Pod", "demo-backup"), "SIGSTOP");
    await Promise.all([native.stop(), objects.stop()]);
    atLoss = {
      timeMs,
      resourceVersion: Number((await list(apiserver)).version),
      sequence: (await client.getSequence("ids", 1)).start,
    };
    apiserver.kill();
    await demo.close();
    await lane.remove("Namespace", lane.namespace);
    for (const { metadata } of await demo.pods()) await lane.remove("Pod", metadata.name, { gracePeriodSeconds: 0 });
    await lane.remove("Namespace", lane.namespace, { waitMs: 90_000 });
    await until(
      "the volumes are gone",
      async () => !JSON.stringify(await lane.list("PersistentVolume")).includes(lane.namespace),
      60_000,
    );
  });

  it("one file restores every write that was acknowledged 15 s before the loss", async () => {
    const { seconds, result } = await timed(async () => {
      await applyFile({ restoreFrom: {} });
      return demo.untilReady(120_000);
    });
    note("apply to restored and Ready", `${seconds} s`);
    assert.equal(conditionOf(result, "Restored")?.reason, "Restored");
    const client = await demo.connect();
    assert.deepEqual(await checksum(client, DATA), data);
    const surviving: number[] = [];
    for await (const { value } of client.iterator({ start: "load/", end: "load0" })) surviving.push(Number(value));
    assertLoss("native writes", native, surviving);
    assert.ok((await client.getSequence("ids", 1)).start > atLoss.sequence);
  });

  it("the kube-apiserver serves its objects again, at a higher resource version", async () => {
    await startApiserver("restored");
    const { items, version } = await list(apiserver);
    assertLoss(
      "ConfigMaps",
      objects,
      items.map((item) => Number(item.split("=")[1])),
    );
    assert.ok(Number(version) > atLoss.resourceVersion);
    await apiserver.expect(200, "PUT", `${CONFIG_MAPS}/c-0`, configMap("c-0", "changed"));
    apiserver.kill();
  });

  it("the restored cluster archives to the same destination", async () => {
    await demo.until(
      "a new restore point",
      (c) => Date.parse(c.status?.backup?.latestRestorableTime ?? "") > atLoss.timeMs,
      60_000,
    );
    await demo.untilCondition("BackupHealthy", "True", 30_000);
  });
});
