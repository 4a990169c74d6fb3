/** Two copies of examples/spring, with only their RheaUser's Secret, go through faults while their plan changes. */
import assert from "node:assert/strict";
import { cpSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { SMALL_JVM, hasJavaTools } from "../../harness/java.js";
import { inClone } from "../../harness/page.js";
import { buildExample } from "../../spring/example.js";
import { killContainer, mustRun, needsNodes, note, sleep, timed, until, useLane, type Pod } from "../harness/index.js";

const CLUSTER = inClone("e2e/kube/cluster/cluster");
const MODULES = "java.desktop,java.instrument,java.logging,java.management,java.naming,java.net.http,jdk.unsupported";
const WAIT_MS = 180_000;
/** Long enough to freeze a copy between taking the lock and writing. */
const WORK = "3s";
const RUN = /^Run (?<token>\d+) charges (?<cents>\d+) (?<currency>\w+)$/gm;

describe("a Spring Boot service", () => {
  const platform = useLane({ operator: true });
  const team = useLane();
  const inTeam = (text: string) =>
    text
      .replaceAll(/(?<=namespace: )billing|(?<=prefix: |rhea:|")billing(?=\/)/g, team.namespace)
      .replaceAll("clusterNamespace: rhea", `clusterNamespace: ${platform.namespace}`);
  const apply = (file: string) => {
    const text = inTeam(readFileSync(inClone(`examples/spring/k8s/${file}`), "utf8"));
    return team.kubectl(["apply", "-f", "-"], { input: text.replace("billing:1", `billing:${team.namespace}`) });
  };
  const copies = () => team.list<Pod>("Pod", "app.kubernetes.io/name=billing");
  const logs = async () => Promise.all((await copies()).map(({ metadata }) => team.logs(metadata.name)));
  const runsIn = (log: string) => [...log.matchAll(RUN)].map(({ groups }) => groups ?? {});

  let kv: RheaClient;
  /** The fencing tokens of all accepted writes, in their order. */
  const accepted: number[] = [];
  /** Each plan has the currency `C<cents>`, so a mix of two is recognizable. */
  let cents = 100;
  let isOver = false;
  let background: Promise<unknown> | undefined;

  async function loadImage(): Promise<void> {
    using folder = mkdtempDisposableSync(join(tmpdir(), "rhea-spring-"));
    const [root, archive] = [join(folder.path, "root"), join(folder.path, "image.tar")];
    const { jar } = await buildExample(join(folder.path, "billing"), ["-Dmaven.test.skip", "package"], {
      edit: inTeam,
    });
    cpSync(jar, join(root, "billing.jar"));
    await mustRun("jlink", ["--add-modules", MODULES, "--output", join(root, "jre")], { timeoutMs: WAIT_MS });
    // --bin adds the C libraries that the JVM needs.
    const contents = ["--rootfs", root, "--bin", join(root, "jre/lib/server/libjvm.so")];
    const command = ["/jre/bin/java", ...SMALL_JVM, "-jar", "/billing.jar"];
    const name = ["--name", `billing:${team.namespace}`, "--out", archive];
    const libraries = ["--env", "LD_LIBRARY_PATH=/jre/lib"];
    await mustRun(CLUSTER, ["image", ...name, ...contents, ...libraries, "--", ...command], { timeoutMs: WAIT_MS });
    await mustRun(CLUSTER, ["load", archive], { timeoutMs: WAIT_MS });
  }

  async function changePlan(): Promise<void> {
    const [plan, next] = [`${team.namespace}/config/plan.`, cents + 1];
    const change = kv.atomic().put(`${plan}cents`, String(next)).put(`${plan}currency`, `C${next}`);
    await change.put(`${plan}work`, WORK).commit();
    cents = next;
  }

  async function startBackground(): Promise<void> {
    const watch = await kv.watch({ key: `${team.namespace}/invoice` });
    const record = async () => {
      for await (const { value } of watch) accepted.push(Number.parseInt(String(value)));
    };
    const change = async () => {
      while (!isOver) {
        await changePlan();
        await sleep(500);
      }
      watch.close();
    };
    background = Promise.all([record(), change()]);
    background.catch(() => undefined); // reported by the last test
  }

  /** Waits until both copies have run with a plan that is newer than this call, and the job has written again. */
  async function untilWorking(): Promise<void> {
    const [since, describe] = [cents + 1, async () => (await logs()).map((log) => log.slice(-3000)).join("\n\n")];
    const isCurrent = (log: string) => runsIn(log).some((run) => Number(run["cents"]) > since);
    const areCurrent = async () => (await logs()).filter(isCurrent).length === 2;
    await until("both copies follow the plan", areCurrent, WAIT_MS, { describe, everyMs: 1000 });
    const { length } = accepted;
    await until("the job writes", async () => accepted.length > length, WAIT_MS, { describe });
  }

  before(function () {
    needsNodes(this);
    if (hasJavaTools()) return;
    note("skipped", "it needs .ci/install java");
    this.skip();
  });
  after(async () => {
    isOver = true;
    await background?.catch(() => undefined);
  });

  it("starts without a setting", async () => {
    const label = { "example.com/rhea": platform.namespace };
    await team.kubectl(["label", "namespace", team.namespace, `example.com/rhea=${platform.namespace}`]);
    const demo = platform.rheaCluster("demo");
    await demo.apply({
      ...Object.fromEntries(["pd", "stores", "regions"].map((part) => [part, { replicas: 1 }])),
      gateway: {},
      teams: { namespaceSelector: { matchLabels: label }, maxQuota: "1Gi" },
    });
    await apply("team.yaml");
    await Promise.all([loadImage(), demo.untilReady(WAIT_MS)]);
    await team.kubectl(["wait", "--for=condition=Ready", "rheadata/config", "rheauser/app", "--timeout=50s"]);
    kv = await demo.connect();
    await changePlan();
    await startBackground();
    await apply("deployment.yaml");
    await untilWorking();
  });

  it("goes on when its gateways are killed", async () => {
    const gateways = await platform.list<Pod>("Pod", "app.kubernetes.io/component=gateway");
    assert.notEqual(gateways.length, 0);
    await Promise.all(gateways.map((pod) => killContainer(pod, "SIGKILL")));
    note("working after all gateways were killed", `${(await timed(untilWorking)).seconds} s`);
  });

  it("refuses the write of a leader that was frozen past its lease", async () => {
    const pods = await copies();
    const lastStart = async (pod: Pod) => Number(runsIn(await team.logs(pod.metadata.name)).at(-1)?.["token"] ?? 0);
    const freezeLeader = async () => {
      const before = Math.max(...(await Promise.all(pods.map(lastStart))));
      const findLeader = async () => {
        for (const pod of pods) if ((await lastStart(pod)) > before) return pod;
        return undefined;
      };
      const pod = await until("the job starts", findLeader, WAIT_MS);
      await killContainer(pod, "SIGSTOP");
      const token = await lastStart(pod);
      await until("the other copy writes", async () => accepted.some((each) => each > token), WAIT_MS);
      const wasTooLate = accepted.includes(token);
      await killContainer(pod, "SIGCONT");
      return wasTooLate ? undefined : { pod, token };
    };
    const { pod, token } = await until("a leader is frozen before its write", freezeLeader, WAIT_MS);
    await team.says(pod.metadata.name, new RegExp(`JobLockLostException: .* fencing token ${token}$`, "m"), WAIT_MS);
    await untilWorking();
    assert.ok(!accepted.includes(token));
  });

  it("goes on after a revocation", async () => {
    const readCertificate = () => team.kubectl(["get", "secret/app-rhea", "-o", "jsonpath={.data.tls\\.crt}"]);
    const revoked = await readCertificate();
    const refusals = async () => (await logs()).map((log) => log.match(/cannot take lock/g)?.length ?? 0);
    const before = await refusals();
    await team.patch("RheaUser", "app", { spec: { revokeCertificatesBefore: new Date().toISOString() } });
    await until("the Secret is new", async () => (await readCertificate()) !== revoked, WAIT_MS);
    const isRefused = async () => (await refusals()).some((count, at) => count > (before[at] ?? 0));
    await until("a copy is refused", isRefused, WAIT_MS, { everyMs: 1000 });
    note("working after the first refusal", `${(await timed(untilWorking)).seconds} s`);
  });

  it("has seen only whole plans, and written in the order of its tokens, without a restart", async () => {
    isOver = true;
    await background;
    for (const log of await logs()) {
      for (const run of runsIn(log)) assert.equal(run["currency"], `C${run["cents"] ?? ""}`);
      const changes = new Set(log.match(/(?<=Changed properties: ).*/g));
      assert.deepEqual([...changes], ["[plan.cents, plan.currency]"]);
    }
    assert.deepEqual(
      accepted,
      [...new Set(accepted)].toSorted((a, b) => a - b),
    );
    const restarts = (await copies()).map(({ status }) => status?.containerStatuses?.[0]?.restartCount);
    assert.deepEqual(restarts, [0, 0]);
    note("plans, and accepted writes", `${cents - 100}, ${accepted.length}`);
  });
});
