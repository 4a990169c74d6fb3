/** `spec.backup`, RheaBackup and `restoreFrom` in the file of a local cluster. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import type { LocalCluster } from "@rhea/operator/env-node";
import { OperatedCluster, resource } from "./harness/local-cluster.js";

const WAIT_MS = 90_000;
const keyOf = (seed: string) => createHash("sha256").update(seed).digest("hex");
const KEY = keyOf("right");

function manifests(key: string, spec: object, ...others: readonly object[]): object[] {
  const backup = { destination: { directory: { path: "backups" }, encryptionKeySecret: "backup-key" } };
  return [
    { apiVersion: "v1", kind: "Secret", metadata: { name: "backup-key" }, stringData: { key } },
    resource("RheaCluster", "demo", {
      pd: { replicas: 1 },
      stores: { replicas: 1 },
      regions: { replicas: 1 },
      backup,
      ...spec,
    }),
    ...others,
  ];
}

describe("a local cluster with backups in its file @long", () => {
  const local = new OperatedCluster();
  after(() => local.close());

  it("comes back after its data directory is lost, and is restored only once", async () => {
    const { events, dataDir } = local;
    const reason = (cluster: LocalCluster, wanted: string) =>
      cluster.until(wanted, WAIT_MS, (status) => status.cluster.conditions.some((each) => each.reason === wanted));
    const keyspace = (name: string, spec: object) => resource("RheaKeyspace", name, { clusterName: "demo", ...spec });

    local.write(...manifests(KEY, { restoreFrom: {} }));
    let cluster = await local.launch();
    assert.match(JSON.stringify(await reason(cluster, "RestoreFailed")), /to start empty, set restoreFrom.ifExists/);
    local.write(...manifests(KEY, {}, keyspace("a", { quota: "3Mi" })));
    await cluster.ready(WAIT_MS);
    let client = await local.client();
    await client.put("k", "archived");
    const writtenMs = Date.now();
    await cluster.until(
      "the write is archived",
      WAIT_MS,
      (status) => Date.parse(status.cluster.backup?.latestRestorableTime ?? "") > writtenMs,
    );
    await local.stop();
    rmSync(dataDir, { recursive: true });

    cluster = await local.launch();
    assert.equal((await reason(cluster, "BackupsExist")).isReady, false);

    local.write(...manifests(keyOf("wrong"), { restoreFrom: {} }, keyspace("a", {})));
    const failed = await reason(cluster, "RestoreFailed");
    assert.equal(failed.isReady, false);
    assert.match(failed.cluster.conditions.find(({ type }) => type === "Restored")?.message ?? "", /key/);

    const others = [
      keyspace("a", {}),
      keyspace("b", { restoreFrom: { keyspace: "a" } }),
      resource("RheaBackup", "one", { clusterName: "demo" }),
    ];
    local.write(...manifests(KEY, { restoreFrom: {} }, ...others));
    await cluster.ready(WAIT_MS);
    client = await local.client();
    assert.equal(String(await client.get("k")), "archived");
    for (const name of ["a", "b"])
      assert.equal((await client.admin.keyspaces.describe(name))?.settings?.quotaBytes, 3 * 2 ** 20);
    await reason(cluster, "Archiving");
    await client.put("k", "newer");
    await local.stop();

    client = await local.start();
    assert.equal(String(await client.get("k")), "newer");
    for (const event of [/^RheaBackup one: Completed: \S/, /^Restored: restored point \S/])
      assert.equal(events.filter((line) => event.test(line)).length, 1, events.join("\n"));
  }).timeout(3 * WAIT_MS);
});

describe("two local clusters with spec.standby @long", () => {
  const [east, west] = [new OperatedCluster(), new OperatedCluster({ gateway: true })];
  after(() => west.close().finally(() => east.close()));

  function write(site: OperatedCluster, enabled: boolean): void {
    const backup = { destination: { directory: { path: `${east.folder}/backups` } } };
    const config = { clusterName: "demo", prefix: "config/", data: { site: site === east ? "east" : "west" } };
    const others = [resource("RheaKeyspace", "a", { clusterName: "demo" }), resource("RheaData", "config", config)];
    site.write(...manifests(KEY, { backup, standby: { enabled } }, ...others));
  }

  const untilRole = ({ operator }: OperatedCluster, role: string) =>
    operator.until(role, WAIT_MS, (status) => status.isReady && status.cluster.standby?.role === role);

  async function read(site: OperatedCluster) {
    const client = await site.client();
    const keyspace = await client.admin.keyspaces.describe("a");
    return { site: String(await client.get("config/site")), keyspaceId: keyspace?.id };
  }

  it("swap roles, after which the other file's documents apply", async () => {
    write(east, false);
    write(west, true);
    await east.start();
    await west.launch();
    await untilRole(west, "Standby");
    const before = await read(east);
    write(east, true);
    write(west, false);
    await untilRole(west, "Primary");
    await untilRole(east, "Standby");
    assert.deepEqual([before.site, await read(west)], ["east", { ...before, site: "west" }]);
  }).timeout(4 * WAIT_MS);
});
