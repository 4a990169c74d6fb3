/** Ordinary changes around a running cluster: edits of its spec, a deleted namespace, and an uninstalled operator. */
import assert from "node:assert/strict";
import { request } from "node:https";
import { responseTo } from "../../harness/probes.js";
import {
  installOperator,
  killOperator,
  mustRun,
  operatorReady,
  until,
  useLane,
  type Secret,
} from "../harness/index.js";
import { OPERATOR_LABELS, OPERATOR_NAMESPACE } from "../harness/operator.js";

describe("day two", () => {
  const lane = useLane();
  const demo = lane.rheaCluster("demo");
  const inSystem = ["--namespace", OPERATOR_NAMESPACE];
  const otherNamespace = () => `${lane.namespace}-x`;
  const deleteOther = () => mustRun("kubectl", ["delete", "namespace", otherNamespace(), "--ignore-not-found"]);
  const tryPatch = (spec: object) =>
    lane.kubectl(["patch", "rheacluster/demo", "--dry-run=server", "--type=merge", "-p", JSON.stringify({ spec })]);
  const address = () => lane.kubectl(["get", "service/demo-gateway", "-o", "jsonpath={.spec.clusterIP}"]);

  /** Reads an absent key at the Service's IP address, with a token that the gateway has not reviewed yet. */
  async function logsIn(): Promise<boolean> {
    const token = await lane.kubectl(["create", "token", "default", `--audience=rheakv.io/${lane.namespace}/demo`]);
    const ca = Buffer.from((await lane.get<Secret>("Secret", "demo-client"))?.data?.["ca.crt"] ?? "", "base64");
    const headers = { authorization: `Bearer ${token.trim()}` };
    const options = { host: await address(), path: "/v1/kv/app/a", ca, headers, agent: false };
    return (await responseTo(request(options))).resume().statusCode === 404;
  }

  after(async () => {
    await installOperator();
    await deleteOther();
  });

  it("serves the gateway at an IP address in dnsNames", async () => {
    await mustRun("kubectl", ["create", "namespace", otherNamespace()]);
    await installOperator({ watchNamespaces: `{${lane.namespace},${otherNamespace()}}` });
    const serviceAccounts = [{ namespace: lane.namespace, name: "default" }];
    await demo.apply({
      pd: { replicas: 1 },
      stores: { replicas: 1, autoscale: { maxReplicas: 5 } },
      regions: { replicas: 1 },
      gateway: { replicas: 1, resources: { limits: { memory: "256Mi" } } },
      users: [{ name: "app", serviceAccounts, grants: [{ prefix: "app/", access: "read" }] }],
    });
    await until("the Service exists", () => lane.get("Service", "demo-gateway"), 60_000);
    await lane.patch("RheaCluster", "demo", { spec: { gateway: { dnsNames: [await address()] } } });
    await demo.untilReady(120_000);
    await until("a login at the address", () => logsIn().catch(() => false), 120_000);
  });

  it("refuses a memory limit of 512m, and suggests Mi", async () => {
    await assert.rejects(tryPatch({ stores: { resources: { limits: { memory: "512m" } } } }), /512Mi, not 512m/);
  });

  it("accepts more region replicas under autoscaling", async () => {
    assert.match(await tryPatch({ regions: { replicas: 5 }, stores: { autoscale: { minReplicas: 5 } } }), /patched/);
  });

  it("has a ready operator after a watched namespace is deleted", async () => {
    await deleteOther();
    await killOperator();
    const log = () => mustRun("kubectl", ["logs", ...inSystem, "--selector", OPERATOR_LABELS, "--tail=-1"]);
    const advice = `namespace ${otherNamespace()} is not served`;
    await until("the leader names it", async () => (await log().catch(String)).includes(advice), 60_000);
    // The pod was ready as a candidate already, so ask the leader itself.
    const endpoint = "jsonpath={.items[0].status.podIP}:{.items[0].spec.containers[0].ports[0].containerPort}";
    const host = await mustRun("kubectl", ["get", "pod", ...inSystem, "--selector", OPERATOR_LABELS, "-o", endpoint]);
    await until("the leader is ready", async () => (await fetch(`http://${host}/readyz`)).ok, 30_000);
    await operatorReady();
    assert.equal((await log()).split(advice).length, 2);
  });

  it("keeps ServiceAccount logins through an uninstall and a reinstall", async () => {
    await mustRun("helm", ["uninstall", "rhea", ...inSystem, "--wait"]);
    assert.ok(await logsIn());
    await installOperator();
    assert.ok(await logsIn());
  });
});
