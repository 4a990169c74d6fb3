/**
 * Flux runs examples/gitops from a git repository. Only addresses, the image and intervals are substituted, and Helm
 * installs the operator in place of the HelmRelease. After a loss, the test only waits.
 */
import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { resource } from "../../harness/local-cluster.js";
import {
  conditionOf,
  etcdGet,
  etcdPut,
  image,
  keyspaceFiles,
  mustRun,
  note,
  startFlux,
  startGitServer,
  timed,
  until,
  useLane,
  startS3,
  type Condition,
  type Flux,
  type GitServer,
  type KeyspaceFiles,
  type KubeObject,
  type Pod,
  type RheaClusterObject,
  type S3Server,
} from "../harness/index.js";

const EXAMPLE = new URL("../../../examples/gitops", import.meta.url);
const WAIT_MS = 6 * 60_000;

interface Kustomization extends KubeObject {
  readonly status?: { readonly lastAppliedRevision?: string; readonly conditions?: readonly Condition[] };
}

/** Makes a CA as the example's README does. */
async function makeCa(): Promise<Record<string, string>> {
  const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=demo -keyout -";
  const pem = await mustRun("openssl", [...command.split(" "), "-addext", "keyUsage=keyCertSign"]);
  const [key = "", certificate = ""] = pem.split(/(?=-----BEGIN)/);
  return { CA_KEY_BASE64: btoa(key), CA_CRT_BASE64: btoa(certificate) };
}

describe("examples/gitops under Flux", function () {
  this.timeout(2 * WAIT_MS);
  let s3: S3Server | undefined;
  let flux: Flux | undefined;
  let repository: GitServer;
  /** Saved on the first day, as by a client outside Kubernetes. */
  let files: KeyspaceFiles;

  // These hooks precede those of the lanes, because Flux would recreate their namespaces.
  before(async function () {
    repository = await startGitServer();
    s3 = await startS3(this);
    flux = await startFlux("flux-system");
  });
  after(async () => {
    await flux?.close();
    await s3?.close();
    repository.close();
    // The team's objects would wait for a suspended cluster.
    if (flux !== undefined) await demo.remove();
  });
  const team = useLane({ namespace: "billing" });
  const platform = useLane({ namespace: "rhea", operator: true });
  const system = useLane({ namespace: "flux-system" });
  const demo = platform.rheaCluster("demo");

  const pathOf = (file: string) => join(repository.folder, "examples/gitops", file);
  const appLog = () => team.kubectl(["logs", "deployment/billing"]);
  const prices = async () => (await appLog()).match(/^basic .*/gm) ?? [];
  const describeAll = async () =>
    (await system.kubectl(["get", "kustomizations,rhea,pods", "-A"])) + (await appLog().catch(String));
  const wait = <T>(what: string, ask: () => Promise<T | undefined | false>) =>
    until(what, ask, WAIT_MS, { everyMs: 2_000, describe: describeAll });

  function edit(file: string, old: string | RegExp, text: string): void {
    const before = readFileSync(pathOf(file), "utf8");
    assert.ok(typeof old === "string" ? before.includes(old) : before.match(old), `${file} lacks ${String(old)}`);
    writeFileSync(pathOf(file), before.replace(old, text));
  }

  async function commit(message: string): Promise<void> {
    await repository.git("add", "--all");
    await repository.git("commit", "--message", message);
  }

  /** Waits until Flux has applied HEAD and found everything healthy. */
  async function synced(names = ["rhea-clusters", "billing"]): Promise<void> {
    const revision = `main@sha1:${await repository.git("rev-parse", "HEAD")}`;
    for (const name of names)
      await wait(`${name} is Ready at HEAD`, async () => {
        const { lastAppliedRevision, conditions = [] } =
          (await system.get<Kustomization>("Kustomization", name))?.status ?? {};
        return lastAppliedRevision === revision && conditions.find(({ type }) => type === "Ready")?.status === "True";
      });
  }

  async function assertAppFollows(price: number): Promise<void> {
    edit("billing/prices.properties", /basic=\d+/, `basic=${price}`);
    await commit("Change the price");
    await wait("the application has the new price", async () => (await prices()).at(-1)?.startsWith(`basic ${price} `));
    await synced();
  }

  it("starts empty on the first day", async () => {
    assert.ok(s3);
    cpSync(EXAMPLE, pathOf(""), { recursive: true });
    edit("clusters/demo.yaml", "https://s3.example.com", s3.endpoint);
    edit("billing/app.yaml", /image: .*/, `image: ${image()}`);
    edit("flux/rhea.yaml", /url: .*/, `url: ${repository.url}`);
    edit("flux/rhea.yaml", /interval: \w+/g, "interval: 10s");
    edit("flux/rhea.yaml", /apiVersion: helm\.[^]*?---\n/, "");
    await commit("Add the example");
    const stringData = { ...s3.env, ...(await makeCa()) };
    await system.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "demo-credentials" }, stringData });
    await system.kubectl(["apply", "-f", pathOf("flux/rhea.yaml")]);
    await synced();
    files = await keyspaceFiles(team, "invoices");
    await wait("the application has prices", async () => (await prices()).length > 0);
  });

  it("the application sees a commit and its revert, each as a whole", async () => {
    edit("billing/config.yaml", "EUR", "USD");
    await assertAppFollows(12);
    await repository.git("revert", "--no-edit", "HEAD");
    await wait("the application has reloaded", async () => (await prices()).length > 2);
    const [euros, dollars] = ["basic 10 EUR, premium 25 EUR", "basic 12 USD, premium 25 USD"];
    assert.deepEqual(await prices(), [euros, dollars, euros]);
    await synced();
  });

  for (const loss of [1, 2]) {
    it(`data, credentials and the application return after loss ${loss} of the cluster's namespace`, async () => {
      await (await demo.connect()).put(`orders/${loss}`, "not in git");
      await etcdPut(files, `invoices/${loss}`, "not in git");
      const writtenMs = Date.now();
      await demo.close();
      await demo.until(
        "the writes are archived",
        ({ status }) => Date.parse(status?.backup?.latestRestorableTime ?? "") > writtenMs,
        WAIT_MS,
      );
      const { length: linesBefore } = await prices();
      await platform.remove("Namespace", "rhea", { waitMs: WAIT_MS });
      const { seconds } = await timed(async () => {
        assert.equal(conditionOf(await demo.untilReady(WAIT_MS), "Restored")?.reason, "Restored");
        await wait("the application has reconnected", async () => (await prices()).length > linesBefore);
      });
      note(`loss ${loss}, until the application is back`, `${seconds} s`);
      const client = await demo.connect();
      for (let each = 1; each <= loss; each++) {
        assert.equal(String(await client.get(`orders/${each}`)), "not in git");
        assert.deepEqual(await wait("the saved files work", () => etcdGet(files, `invoices/${each}`)), ["not in git"]);
      }
      await demo.close();
      await assertAppFollows(20 + loss);
    });
  }

  it("a deleted RheaCluster returns with its retained Secrets", async () => {
    const ofUser = `demo-user-${await team.kubectl(["get", "rheauser/app", "-o=jsonpath={.status.userName}"])}`;
    await platform.kubectl(["annotate", "secret", ofUser, "example.com/mirror=true"]);
    const secrets = () => Promise.all(["demo-ca", ofUser].map((name) => platform.get("Secret", name)));
    const before = await secrets();
    await platform.kubectl(["delete", "--cascade=foreground", "rheacluster/demo"], { timeoutMs: WAIT_MS });
    await demo.untilReady(WAIT_MS);
    assert.deepEqual(await secrets(), before);
    await assertAppFollows(30);
  });

  it("a drain evicts a running RheaBackup, which starts again, and Flux waits for it", async () => {
    const backup = resource("RheaBackup", "manual", { clusterName: "demo" });
    const phase = async () =>
      conditionOf(await platform.get<RheaClusterObject>("RheaBackup", "manual"), "Ready")?.reason;
    writeFileSync(pathOf("clusters/backup.json"), JSON.stringify(backup));
    edit("clusters/kustomization.yaml", "demo.yaml", "demo.yaml, backup.json");
    s3?.pause();
    await commit("Take a backup");
    await wait("it runs", async () => (await phase()) === "Running");
    const pod = (await demo.pods()).find(({ metadata }) => metadata.name.startsWith("demo-backup-"));
    const node = pod?.spec.nodeName ?? assert.fail("it has no pod");
    const { status } = (await system.get<Kustomization>("Kustomization", "rhea-clusters")) ?? {};
    assert.notEqual(status?.lastAppliedRevision, `main@sha1:${await repository.git("rev-parse", "HEAD")}`);
    try {
      await platform.kubectl(["drain", node, "--ignore-daemonsets", "--delete-emptydir-data"], { timeoutMs: WAIT_MS });
    } finally {
      s3?.resume();
      await platform.kubectl(["uncordon", node]);
    }
    await synced();
    assert.equal(await phase(), "Completed");
    await platform.kubectl(["wait", "--for=condition=Ready", "rheastores", "--all"]);
  });

  it("the team's namespace returns too, and gets its data once the cluster names it", async () => {
    await team.remove("Namespace", "billing", { waitMs: WAIT_MS });
    const reason = async () => conditionOf(await team.get<RheaClusterObject>("RheaUser", "app"), "Ready")?.reason;
    await wait("the prefix is refused", async () => (await reason()) === "PrefixReserved");
    const grants = "allowedNamespaces: [billing] }\n  dataGrants: [{ namespace: billing, prefix: billing/ }]";
    edit("clusters/demo.yaml", "etcd: { enabled: true }", `etcd: { enabled: true, ${grants}`);
    await commit("Give the team its data again");
    await wait("the application has prices", async () => (await prices()).length > 0);
    assert.deepEqual(await etcdGet(await keyspaceFiles(team, "invoices"), "invoices/2"), ["not in git"]);
  });

  it("a suspended cluster is healthy", async () => {
    edit("clusters/demo.yaml", /^spec:/m, "spec:\n  suspend: true");
    await commit("Suspend the cluster");
    await wait("its pods are gone", async () => (await platform.list<Pod>("Pod")).length === 0);
    await repository.git("commit", "--allow-empty", "--message", "Check its health again");
    await synced(["rhea-clusters"]);
    assert.equal(conditionOf(await demo.get(), "Stalled")?.status, "False");
  });
});
