/** `spec.backup`, RheaBackup and `restoreFrom` in the file of a local cluster. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { startLocalCluster, type LocalCluster } from "@rhea/operator/env-node";

const WAIT_MS = 90_000;
const keyOf = (seed: string) => createHash("sha256").update(seed).digest("hex");
const KEY = keyOf("right");

const object = (kind: string, name: string, spec: object) => ({
  apiVersion: "rheakv.io/v1alpha1",
  kind,
  metadata: { name },
  spec,
});

function manifests(key: string, spec: object, ...others: readonly object[]): string {
  const backup = { destination: { directory: { path: "backups" }, encryptionKeySecret: "backup-key" } };
  return [
    { apiVersion: "v1", kind: "Secret", metadata: { name: "backup-key" }, stringData: { key } },
    object("RheaCluster", "demo", {
      pd: { replicas: 1 },
      stores: { replicas: 1 },
      regions: { replicas: 1 },
      backup,
      ...spec,
    }),
    ...others,
  ]
    .map((each) => JSON.stringify(each))
    .join("\n---\n");
}

describe("a local cluster with backups in its file", () => {
  let folder: string;
  let running: LocalCluster | undefined;
  let client: RheaClient | undefined;
  const stop = async () => {
    await client?.close();
    await running?.stop();
  };
  before(() => void (folder = mkdtempSync(join(tmpdir(), "rhea-declared-"))));
  after(async () => {
    await stop();
    rmSync(folder, { recursive: true, force: true });
  });

  it("comes back after its data directory is lost, and is restored only once", async () => {
    const [file, dataDir] = [join(folder, "cluster.yaml"), join(folder, "data")];
    const events: string[] = [];
    const start = async () =>
      (running = await startLocalCluster({
        dataDir,
        source: { file },
        ports: "free",
        onEvent: (line) => events.push(line),
      }));
    const open = async (cluster: LocalCluster) => connect({ pd: (await cluster.ready(WAIT_MS)).pd });
    const reason = (cluster: LocalCluster, wanted: string) =>
      cluster.until(wanted, WAIT_MS, (status) => status.cluster.conditions.some((each) => each.reason === wanted));
    const keyspace = (name: string, spec: object) => object("RheaKeyspace", name, { clusterName: "demo", ...spec });

    writeFileSync(file, manifests(KEY, { restoreFrom: {} }));
    let cluster = await start();
    assert.match(JSON.stringify(await reason(cluster, "RestoreFailed")), /to start empty, set restoreFrom.ifExists/);
    writeFileSync(file, manifests(KEY, {}, keyspace("a", { quota: "3Mi" })));
    client = await open(cluster);
    await client.put("k", "archived");
    const writtenMs = Date.now();
    await cluster.until(
      "the write is archived",
      WAIT_MS,
      (status) => Date.parse(status.cluster.backup?.latestRestorableTime ?? "") > writtenMs,
    );
    await stop();
    rmSync(dataDir, { recursive: true });

    cluster = await start();
    assert.equal((await reason(cluster, "BackupsExist")).isReady, false);

    writeFileSync(file, manifests(keyOf("wrong"), { restoreFrom: {} }, keyspace("a", {})));
    const failed = await reason(cluster, "RestoreFailed");
    assert.equal(failed.isReady, false);
    assert.match(failed.cluster.conditions.find(({ type }) => type === "Restored")?.message ?? "", /key/);

    const others = [
      keyspace("a", {}),
      keyspace("b", { restoreFrom: { keyspace: "a" } }),
      object("RheaBackup", "one", { clusterName: "demo" }),
    ];
    writeFileSync(file, manifests(KEY, { restoreFrom: {} }, ...others));
    client = await open(cluster);
    assert.equal(String(await client.get("k")), "archived");
    for (const name of ["a", "b"])
      assert.equal((await client.admin.keyspaces.describe(name))?.settings?.quotaBytes, 3 * 2 ** 20);
    await reason(cluster, "Archiving");
    await client.put("k", "newer");
    await stop();

    client = await open(await start());
    assert.equal(String(await client.get("k")), "newer");
    for (const event of [/^RheaBackup one: Completed: \S/, /^Restored: restored point \S/])
      assert.equal(events.filter((line) => event.test(line)).length, 1, events.join("\n"));
  }).timeout(3 * WAIT_MS);
});
