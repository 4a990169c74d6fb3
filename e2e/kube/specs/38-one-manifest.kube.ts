/** One manifest starts a cluster on an empty bucket, and brings its data back after each loss. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { stringify } from "yaml";
import { resource } from "../../harness/local-cluster.js";
import {
  conditionOf,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  note,
  timed,
  until,
  useLane,
  startS3,
  type S3Server,
} from "../harness/index.js";

/** A restore begins two minutes after the former cluster's last point. */
const WAIT_MS = 300_000;

describe("one manifest for the first day and for a disaster", function () {
  this.timeout(2 * WAIT_MS);
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  let s3: S3Server | undefined;
  const encryptionKey = randomBytes(32).toString("hex");
  const written: string[] = [];

  const specOf = (bucket = s3?.bucket ?? "") => ({
    pd: { replicas: 1 },
    stores: { replicas: 1 },
    regions: { replicas: 1 },
    etcd: { enabled: true },
    backup: {
      destination: { s3: { url: `s3://${bucket}/demo`, endpoint: s3?.endpoint, credentialsSecret: "bucket" } },
    },
    restoreFrom: { ifExists: true },
  });

  async function applyFile(changes: object = {}): Promise<void> {
    const labels = { "rheakv.io/e2e": "story", "pod-security.kubernetes.io/enforce": "restricted" };
    const documents = [
      { apiVersion: "v1", kind: "Namespace", metadata: { name: lane.namespace, labels } },
      {
        apiVersion: "v1",
        kind: "Secret",
        metadata: { name: "bucket" },
        stringData: { ...s3?.env, key: encryptionKey },
      },
      resource("RheaCluster", "demo", { ...specOf(), ...changes }),
      resource("RheaKeyspace", "tenant", { clusterName: "demo" }),
      resource("RheaData", "config", { clusterName: "demo", prefix: "config/", data: { currency: "EUR" } }),
    ];
    await lane.kubectl(["apply", "-f", "-"], { input: documents.map((each) => stringify(each)).join("---\n") });
  }

  /** `pattern` matches `Reason: message`. */
  async function untilReported(type: string, pattern: RegExp, cluster = demo): Promise<void> {
    let text = "";
    await cluster.until(
      `${type} matches ${pattern.source}`,
      (object) => {
        const { reason = "", message = "" } = conditionOf(object, type) ?? {};
        text = `${reason}: ${message}`;
        return pattern.test(text);
      },
      WAIT_MS,
    );
    note(type, text);
  }

  async function writeAndSuspend(key: string): Promise<void> {
    await demo.untilCondition("BackupHealthy", "True", WAIT_MS);
    await etcdPut(await keyspaceFiles(lane, "tenant"), key, key);
    await (await demo.connect()).put(key, key);
    written.push(key);
    await applyFile({ suspend: true });
    await demo.close();
    await until("all pods are gone", async () => (await demo.pods()).length === 0, WAIT_MS);
    await untilReported("BackupHealthy", /^Suspended/);
  }

  async function assertRestored(): Promise<void> {
    const { seconds } = await timed(() => demo.untilReady(WAIT_MS));
    note("until restored and Ready", `${seconds} s`);
    await untilReported("Restored", /^Restored: restored point/);
    for (const object of ["rheakeyspace/tenant", "rheadata/config"])
      await lane.kubectl(["wait", "--for=condition=Ready", "--timeout=90s", object], { timeoutMs: WAIT_MS });
    const [client, tenant] = [await demo.connect(), await keyspaceFiles(lane, "tenant")];
    for (const key of written)
      assert.deepEqual([String(await client.get(key)), await etcdGet(tenant, key)], [key, [key]]);
    assert.equal(String(await client.get("config/currency")), "EUR");
  }

  before(async function () {
    s3 = await startS3(this);
  });
  after(() => s3?.close());

  it("stays closed on a bucket that it cannot read, and starts empty on an empty one", async () => {
    await applyFile(specOf("misspelt"));
    await untilReported("Stalled", /^RestoreFailed.*misspelt/);
    await applyFile({ restoreFrom: {} });
    await untilReported("Stalled", /restoreFrom.ifExists/);
    await applyFile();
    await untilReported("Restored", /^StartedEmpty/);
    await demo.untilCondition("BackupHealthy", "True", WAIT_MS);
  });

  it("a second cluster does not take the location over", async () => {
    const twin = lane.rheaCluster("twin");
    await lane.apply(resource("RheaCluster", "twin", { ...specOf(), deletionPolicy: "Delete" }));
    await untilReported("Stalled", /still archives/, twin);
    await twin.remove();
  });

  it("restores the last write before a suspension when the object outlives its volumes", async () => {
    await writeAndSuspend("first");
    await lane.kubectl(["delete", "pvc", "--all"]);
    await applyFile();
    await assertRestored();
  });

  it("stays closed in a new namespace without restoreFrom, and restores with it", async () => {
    await writeAndSuspend("second");
    const formerId = (await demo.get())?.status?.clusterId ?? 0;
    await lane.remove("Namespace", lane.namespace, { waitMs: WAIT_MS });
    await applyFile({ restoreFrom: undefined });
    await untilReported(
      "Stalled",
      new RegExp(`^BackupsExist.*ifExists: true.*backup.supersedeClusterId: ${formerId} `),
    );
    await applyFile();
    await assertRestored();
  });

  it("names restoreFrom after another loss of the volumes, and replaces the empty PD once it is set", async () => {
    await writeAndSuspend("third");
    await lane.kubectl(["delete", "pvc", "--all"]);
    await applyFile({ restoreFrom: undefined });
    await untilReported("Blocked", /all stores are lost.*spec.restoreFrom/);
    await demo.until("an empty PD runs", ({ status }) => JSON.stringify(status).includes("has lost its data"), WAIT_MS);
    await applyFile({ restoreFrom: {} });
    await assertRestored();
  });

  it("says that encryption needs a new location", async () => {
    await applyFile({ backup: { destination: { ...specOf().backup.destination, encryptionKeySecret: "bucket" } } });
    await untilReported("BackupHealthy", /new location: change backup.destination, or remove encryptionKeySecret/);
  });
});
