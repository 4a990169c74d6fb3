/** Follows docs/operating/network.md, with a default-deny policy beside the operator, the cluster and a client. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { parse, stringify } from "yaml";
import { resource } from "../../harness/local-cluster.js";
import {
  DEFAULT_DENY,
  HOST_ADDRESS,
  OPERATOR_NAMESPACE,
  conditionOf,
  installOperator,
  killContainer,
  mustRun,
  operatorPods,
  runProgram,
  startLoad,
  startS3,
  until,
  untilReaches,
  useLane,
  type Lane,
  type Pod,
  type RheaClusterObject,
  type S3Server,
  type Targets,
} from "../harness/index.js";

const WAIT_MS = 240_000;
const GUIDE = readFileSync(new URL("../../../docs/operating/network.md", import.meta.url), "utf8");
const fromGuide = (file: string) => GUIDE.split(`\`\`\`yaml ${file}\n`)[1]?.split("```")[0] ?? assert.fail(file);
const NARROWED = (parse(fromGuide("cluster.yaml")) as { spec: { networkPolicy: object } }).spec.networkPolicy;
const SMALL = { stores: { replicas: 1 }, regions: { replicas: 1 } };
const LISTEN = "for (const port of [15008, 4143, 8086]) net.createServer((s) => s.destroy()).listen(port)";
const IDLE = ["node", "-e", LISTEN];
const GET = `
const authorization = "Bearer " + fs.readFileSync("/token/token");
fetch(process.argv[1], { headers: { authorization } }).then(async (r) => console.log(r.status, await r.text()));`;

const ipOf = async (lane: Lane, pod: string) => (await lane.runs(pod, WAIT_MS)).status?.podIP ?? assert.fail(pod);
const apply = (namespace: string, input: string) =>
  mustRun("kubectl", ["apply", "-n", namespace, "-f", "-"], { input });

describe("namespaces that deny all traffic by default", function () {
  this.timeout(2 * WAIT_MS);
  const lane = useLane({ namespace: "rhea" });
  const team = useLane({ labels: { "rhea-clients": "true" } });
  const monitoring = useLane({ namespace: "monitoring" });
  const other = useLane({ namespace: "linkerd" });
  const demo = lane.rheaCluster("demo");
  const folder = folderPerSuite();
  let s3: S3Server | undefined;

  const s3Port = () => Number(new URL(s3?.endpoint ?? "").port);
  const bucket = (name: string) => ({
    s3: { url: `s3://${s3?.bucket ?? ""}/${name}`, endpoint: s3?.endpoint, credentialsSecret: "bucket" },
  });
  const policy = () => ({
    ...NARROWED,
    backupEgress: [{ to: [{ ipBlock: { cidr: `${HOST_ADDRESS}/32` } }], ports: [{ port: s3Port() }] }],
  });
  const untilReady = (object: string) =>
    lane.kubectl(["wait", "--for=condition=Ready", object, "--timeout=200s"], { timeoutMs: WAIT_MS });
  const setPolicy = (networkPolicy: object) => lane.patch("RheaCluster", "demo", { spec: { networkPolicy } });

  async function plugin(...args: string[]): Promise<string> {
    const { code, out, err } = await lane.plugin(["--timeout", "30s", ...args]);
    assert.equal(code, 0, out + err);
    return out.trim();
  }

  async function gatewayPod(): Promise<string> {
    const [pod] = await lane.list<Pod>("Pod", "app.kubernetes.io/component=gateway");
    return pod?.metadata.name ?? assert.fail("no gateway");
  }

  const outside = async (): Promise<Targets> => ({
    s3: [HOST_ADDRESS, s3Port()],
    apiServer: ["kubernetes.default.svc", 443],
    pod: [await ipOf(other, "probe"), 8086],
  });

  before(async function () {
    s3 = await startS3(this);
  });
  after(async () => {
    await s3?.close();
    if (s3 === undefined) return;
    await mustRun("kubectl", ["delete", "-n", OPERATOR_NAMESPACE, "networkpolicy/default-deny", "--ignore-not-found"]);
    await installOperator();
  });

  it("without the guide's value, the operator is not ready, and its log names the value", async () => {
    await installOperator();
    for (const namespace of [OPERATOR_NAMESPACE, lane.namespace, team.namespace])
      await apply(namespace, stringify(DEFAULT_DENY));
    // A new pod may get through before the network plugin knows of it, but a restarted container does not.
    const [pod] = await operatorPods();
    const name = pod?.metadata.name ?? "";
    await untilReaches({ namespace: OPERATOR_NAMESPACE }, name, { apiServer: [HOST_ADDRESS, 6443] }, []);
    await killContainer(pod, "SIGKILL");
    const log = () => runProgram("kubectl", ["logs", "-n", OPERATOR_NAMESPACE, name]);
    await until("the hint", async () => (await log()).out.includes("networkPolicy.egress.enabled"), 60_000);
    assert.equal((await operatorPods())[0]?.status?.containerStatuses?.[0]?.ready, false);
  });

  it("the chart installs with that value", async () => {
    writeFileSync(folder("values.yaml"), fromGuide("values.yaml"));
    const narrowed = { "networkPolicy.egress.apiServerCIDRs[0]": `${HOST_ADDRESS}/32` };
    await installOperator(narrowed, { valuesFile: folder("values.yaml") });
    for (const each of [team, monitoring, other]) await each.startPod("probe", IDLE, { gracePeriodSeconds: 0 });
  });

  it("a cluster starts, with a backup, a gateway, a keyspace and declared data", async () => {
    await lane.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "bucket" }, stringData: s3?.env });
    const metadata = { name: "demo-gateway-ca", annotations: { "rheakv.io/copy-from": "rhea/demo" } };
    await team.apply({ apiVersion: "v1", kind: "Secret", metadata });
    await demo.apply({
      pd: { replicas: 3 },
      stores: { replicas: 3 },
      failover: { deadAfterSeconds: 20 },
      etcd: { enabled: true },
      gateway: { replicas: 1 },
      users: [
        {
          name: "team",
          serviceAccounts: [{ namespace: team.namespace, name: "default" }],
          grants: [{ prefix: "config/", access: "read" }],
        },
      ],
      backup: { destination: bucket("demo"), allowedRestores: [{ name: "copy", keyspace: "orders" }] },
      networkPolicy: policy(),
    });
    await lane.apply(resource("RheaKeyspace", "orders", { clusterName: "demo" }));
    const data = { clusterName: "demo", prefix: "config/", data: { currency: "EUR" } };
    await lane.apply(resource("RheaData", "native", data));
    await lane.apply(resource("RheaData", "in-keyspace", { ...data, keyspaceName: "orders" }));
    await demo.untilReady(WAIT_MS);
    await demo.untilCondition("BackupHealthy", "True", WAIT_MS);
    for (const object of ["rheadata/native", "rheadata/in-keyspace"]) await untilReady(object);
    assert.equal(await plugin("get", "demo", "config/currency"), "EUR");
  });

  it("each namespace reaches only the ports that admit it", async () => {
    const [pd, store] = [await ipOf(lane, "demo-pd-0"), await ipOf(lane, "demo-store-0")];
    const gateway = await ipOf(lane, await gatewayPod());
    const clients: Targets = { pd: [pd, 7400], store: [store, 7410], etcd: [store, 2379], gateway: [gateway, 7480] };
    const metrics: Targets = {
      pdMetrics: [pd, 7401],
      storeMetrics: [store, 7411],
      gatewayMetrics: [gateway, 7411],
      agentMetrics: [await ipOf(lane, "demo-backup"), 7411],
    };
    const all: Targets = { ...clients, ...metrics, pdRaft: [pd, 8400], storeRaft: [store, 8410] };
    await untilReaches(team, "probe", all, []);
    await apply(team.namespace, fromGuide("client.yaml"));
    await untilReaches(team, "probe", all, Object.keys(clients));
    await untilReaches(monitoring, "probe", all, Object.keys(metrics));
    await other.kubectl(["label", "pod/probe", "app.kubernetes.io/name=rhea-operator"]);
    await untilReaches(lane, "demo-store-1", all, ["pd", "store", "pdRaft", "storeRaft"]);
    await untilReaches(other, "probe", all, []);
  });

  it("the gateway reviews a token", async () => {
    const audience = `rheakv.io/${lane.namespace}/demo`;
    const token = await team.kubectl(["create", "token", "default", `--audience=${audience}`]);
    await team.apply({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "token" },
      stringData: { token: token.trim() },
    });
    const dns = { podSelector: {}, policyTypes: ["Egress"], egress: [{ ports: [{ port: 53, protocol: "UDP" }] }] };
    await team.apply({ ...DEFAULT_DENY, metadata: { name: "dns" }, spec: dns });
    await team.startPod("http", IDLE, {
      secrets: { token: "/token", "demo-gateway-ca": "/ca" },
      env: { NODE_EXTRA_CA_CERTS: "/ca/ca.crt" },
      gracePeriodSeconds: 0,
    });
    let answer = "";
    const isServed = async () => {
      const { out, err } = await team.exec("http", [
        "node",
        "-e",
        GET,
        "https://demo-gateway.rhea.svc/v1/kv/config/currency",
      ]);
      return (answer = (out + err).trim()) === "200 EUR";
    };
    await until("the gateway answers", isServed, 60_000, { describe: () => Promise.resolve(answer) });
  });

  it("each pod reaches only what it needs outside the cluster", async () => {
    const targets = await outside();
    await untilReaches(monitoring, "probe", targets, ["s3", "apiServer", "pod"]);
    await untilReaches(lane, "demo-store-0", targets, []);
    await untilReaches(lane, "demo-pd-0", targets, []);
    await untilReaches(lane, "demo-backup", targets, ["s3"]);
    await untilReaches(lane, await gatewayPod(), targets, ["apiServer"]);
    const [operator] = await operatorPods();
    await untilReaches({ namespace: OPERATOR_NAMESPACE }, operator?.metadata.name ?? "", targets, ["apiServer"]);
  });

  it("the meshes' ports admit the same peers, and the guide's rule opens the control plane", async () => {
    const listen = `child_process.spawn("node", ["-e", process.argv[1]], { detached: true, stdio: "ignore" }).unref()`;
    await lane.exec("demo-store-0", ["node", "-e", listen, LISTEN]);
    const store = await ipOf(lane, "demo-store-0");
    const mesh: Targets = { istio: [store, 15008], linkerd: [store, 4143] };
    await untilReaches(lane, "demo-pd-0", mesh, ["istio", "linkerd"]);
    await untilReaches(team, "probe", mesh, ["istio", "linkerd"]);
    await untilReaches(other, "probe", mesh, []);
    await apply(lane.namespace, fromGuide("mesh.yaml"));
    await untilReaches(lane, "demo-store-0", await outside(), ["pod"]);
    await lane.remove("NetworkPolicy", "demo-to-mesh");
  });

  it("a change of the fields takes effect without a restart, and a mistake is reported", async () => {
    const targets = await outside();
    const metrics: Targets = { metrics: [await ipOf(lane, "demo-store-0"), 7411] };
    const created = await demo.podsCreatedDuring(async () => {
      await setPolicy({ backupEgress: null, metricsNamespaceSelector: null });
      await untilReaches(lane, "demo-backup", targets, ["s3", "apiServer", "pod"]);
      await untilReaches(other, "probe", metrics, ["metrics"]);
      await setPolicy({ backupEgress: [] });
      await untilReaches(lane, "demo-backup", targets, []);
      await setPolicy({ backupEgress: [{ to: [{ ipBlock: { cidr: "10.0.0.300/8" } }] }] });
      await demo.untilSays("BackupHealthy", /10\.0\.0\.300\/8/, 90_000);
      await setPolicy(policy());
      await untilReaches(lane, "demo-backup", targets, ["s3"]);
      await untilReaches(other, "probe", metrics, []);
      await demo.untilCondition("BackupHealthy", "True", WAIT_MS);
    });
    assert.deepEqual(created, []);
  });

  it("a store and a PD member that lose their volumes are replaced under load", async () => {
    const load = await startLoad(await demo.connect(), { writers: 1, pauseMs: 100 });
    const lost = ["demo-store-2", "demo-pd-2"];
    for (const name of lost) {
      const claim = (await lane.list("PersistentVolumeClaim")).find(({ metadata }) => metadata.name.includes(name));
      await lane.remove("PersistentVolumeClaim", claim?.metadata.name ?? assert.fail(`${name} has no claim`));
      await lane.remove("Pod", name, { gracePeriodSeconds: 0 });
    }
    const isRepaired = async () => {
      const names = (await demo.pods()).map(({ metadata }) => metadata.name);
      return names.includes("demo-store-3") && names.includes("demo-pd-3") && !lost.some((one) => names.includes(one));
    };
    await until("both are replaced", isRepaired, WAIT_MS);
    await demo.untilReady(WAIT_MS);
    await load.stop();
  });

  it("a backup on demand is restored into a keyspace", async () => {
    await lane.apply(resource("RheaBackup", "manual", { clusterName: "demo" }));
    const id = await until(
      "the backup has an ID",
      async () => (await lane.kubectl(["get", "rheabackup/manual", "-o", "jsonpath={.status.id}"])) || undefined,
      WAIT_MS,
    );
    await lane.apply(
      resource("RheaKeyspace", "copy", { clusterName: "demo", restoreFrom: { keyspace: "orders", id } }),
    );
    await untilReady("rheakeyspace/copy");
  });

  it("a cluster that shares the PD archives to a directory, and gets no egress for that", async () => {
    const volume = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await lane.apply({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec: volume });
    const guest = lane.rheaCluster("guest");
    const backup = { destination: { directory: { claimName: "backups", path: "guest" } } };
    await guest.apply({
      ...SMALL,
      pd: { cluster: "demo" },
      backup,
      networkPolicy: { ...NARROWED, backupEgress: undefined },
    });
    await guest.untilReady(WAIT_MS);
    await plugin("put", "guest", "a", "1");
    await guest.untilCondition("BackupHealthy", "True", WAIT_MS);
    await untilReaches(lane, "guest-backup", await outside(), []);
    await guest.remove(WAIT_MS);
  });

  it("a new cluster is restored from the backup", async () => {
    const restored = lane.rheaCluster("restored");
    const restoreFrom = { source: bucket("demo") };
    await restored.apply({
      ...SMALL,
      pd: { replicas: 1 },
      etcd: { enabled: true },
      restoreFrom,
      networkPolicy: policy(),
    });
    await restored.untilReady(WAIT_MS);
    assert.equal(await plugin("get", "restored", "config/currency"), "EUR");
    await restored.remove(WAIT_MS);
  });

  it("a standby follows the backup", async () => {
    const standby = lane.rheaCluster("standby");
    await standby.apply({
      ...SMALL,
      pd: { replicas: 1 },
      etcd: { enabled: true },
      backup: { destination: bucket("demo") },
      standby: { enabled: true },
      networkPolicy: policy(),
    });
    const follows = (one: RheaClusterObject) => conditionOf(one, "Primary")?.reason === "Following";
    await standby.until("it follows", follows, WAIT_MS);
  });
});
