/** A watched namespace takes the operator's Role with it, and its deletion finishes all the same. */
import assert from "node:assert/strict";
import { resource } from "../../harness/local-cluster.js";
import { installOperator, mustRun, until, useLane, type Lane } from "../harness/index.js";

describe("namespaces of a restricted operator", () => {
  const [db, tenant, other] = [useLane(), useLane(), useLane()];
  const small = { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } };
  const inSystem = ["--namespace", "rhea-system"];
  const scale = (count: number) =>
    mustRun("kubectl", ["scale", ...inSystem, "deployment/rhea-operator", `--replicas=${count}`]);
  const remove = ({ namespace }: Lane, ...flags: string[]) =>
    mustRun("kubectl", ["delete", "namespace", namespace, ...flags], { timeoutMs: 100_000 });
  const untilReady = (lane: Lane, kinds: string) =>
    lane.kubectl(["wait", "--for=condition=Ready", kinds, "--all", "--timeout=120s"], { timeoutMs: 130_000 });
  after(() => installOperator());

  it("have clusters, keyspaces and data", async () => {
    await installOperator({ watchNamespaces: `{${db.namespace},${tenant.namespace}}` });
    await db.rheaCluster("demo").apply({ ...small, etcd: { enabled: true, allowedNamespaces: [tenant.namespace] } });
    await db.rheaCluster("guest").apply({ ...small, pd: { cluster: "demo" } });
    await tenant.rheaCluster("own").apply(small);
    const data = (clusterName: string) =>
      resource("RheaData", "config", { clusterName, prefix: "config/", data: { a: "b" } });
    await db.apply(data("demo"));
    await tenant.apply(data("own"));
    await db.apply(resource("RheaKeyspace", "kept", { clusterName: "demo" }));
    const spec = { clusterName: "demo", clusterNamespace: db.namespace, deletionPolicy: "Delete" };
    await tenant.apply(resource("RheaKeyspace", "orders", spec));
    for (const lane of [db, tenant]) await untilReady(lane, "rheacluster,rheakeyspace,rheadata");
  });

  it("are the only ones in which it may write", async () => {
    await other.rheaCluster("demo").apply(small);
    const asOperator = "--as=system:serviceaccount:rhea-system:rhea-operator";
    await assert.rejects(other.kubectl(["label", "rheacluster/demo", "a=b", asOperator]), /Forbidden/);
  });

  it("go, and a tenant's keyspace is deleted", async () => {
    await remove(tenant);
    const isGone = async () => !(await db.plugin(["ctl", "demo", "keyspace", "list"])).out.includes("orders");
    await until("the keyspace is gone", isGone, 30_000);
    assert.match((await db.plugin(["ctl", "demo", "keyspace", "list"])).out, /kept/);
  });

  it("go if the operator was down meanwhile", async () => {
    await scale(0);
    await mustRun("kubectl", ["wait", ...inSystem, "--for=delete", "pod", "--all", "--timeout=50s"]);
    await remove(db, "--wait=false");
    await until("the Role is gone", async () => (await db.kubectl(["get", "role", "-o", "name"])) === "", 60_000);
    await scale(1);
    await remove(db, "--ignore-not-found");
  });
});
