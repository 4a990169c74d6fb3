/** A platform team previews, holds and approves a change through git, while a team's program writes. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { inClone } from "../../harness/page.js";
import { conditionOf, note, startFlux, startGitServer, startTeamProgram, until, useLane } from "../harness/index.js";
import type { Flux, GitServer, RheaClusterObject } from "../harness/index.js";

const WAIT_MS = 4 * 60_000;
const BALLAST = "/var/lib/rhea/ballast";
const example = (file: string) => readFileSync(inClone(`examples/teams/${file}`), "utf8");

describe("a change in approved steps", function () {
  this.timeout(2 * WAIT_MS);
  let flux: Flux | undefined;
  let repository: GitServer;
  before(async () => {
    repository = await startGitServer();
    flux = await startFlux("flux-system");
  });
  after(async () => {
    await flux?.close();
    repository.close();
  });
  const platform = useLane({ namespace: "rhea", operator: true });
  const billing = useLane({ namespace: "billing", labels: { "example.com/rhea": "demo" } });
  const system = useLane({ namespace: "flux-system" });
  const demo = platform.rheaCluster("demo");
  let steady: Promise<{ readonly out: string; readonly err: string }>;

  async function commit(memory: string, rollout: object, more: object = {}): Promise<void> {
    const cluster = parse(example("cluster.yaml")) as { spec: object };
    const storage = { className: "sized", size: "1Gi", maxSize: "2Gi" };
    const stores = { replicas: 3, storage, resources: { limits: { memory } } };
    Object.assign(cluster.spec, { pd: { replicas: 1 }, gateway: { replicas: 1 }, stores, rollout, ...more });
    writeFileSync(join(repository.folder, "cluster.yaml"), `${stringify(cluster)}---\n${example("user.yaml")}`);
    await repository.git("add", "--all");
    await repository.git("commit", "--message", JSON.stringify({ memory, rollout }));
  }

  async function healthyForFlux(): Promise<void> {
    const revision = `main@sha1:${await repository.git("rev-parse", "HEAD")}`;
    const get = ["get", "kustomization/all", "-o", "jsonpath={.status.lastAppliedRevision}"];
    await until("Flux has found HEAD healthy", async () => (await system.kubectl(get)) === revision, WAIT_MS, {
      everyMs: 1_000,
      describe: () => system.kubectl(["get", "kustomizations,rhea,pods", "-A"]),
    });
  }

  const reaches = async (phase: string, reason?: string) => {
    const isThere = ({ status }: RheaClusterObject) =>
      status?.rollout?.phase === phase && status.rollout.reason === reason;
    return demo.until(`the rollout is ${phase} ${reason ?? ""}`, isThere, WAIT_MS);
  };
  const limits = async () =>
    (await demo.pods("store")).map((pod) => /"limits":\{"memory":"(\w+)"/.exec(JSON.stringify(pod.spec))?.[1]);
  const statusLine = async () => /^rollout: .*/m.exec((await platform.plugin(["status", "demo"])).out)?.[0] ?? "";

  it("a team's program starts to write", async () => {
    await commit("1Gi", { soakSeconds: 60 });
    await flux?.sync(repository.url);
    await healthyForFlux();
    await startTeamProgram(billing);
    steady = billing.exec("app", ["/programs/team", "steady", "billing/"], { timeoutMs: 6 * WAIT_MS });
  });

  it("a volume grows, and Flux finds nothing to correct", async () => {
    const declared = await demo.untilReady(WAIT_MS);
    const sizes = (cluster?: RheaClusterObject) => cluster?.status?.stores?.map(({ volumeSize }) => volumeSize).join();
    const inStore = (script: string) => platform.kubectl(["exec", "demo-store-0", "--", "node", "-e", script]);
    await inStore(`for (let mib = 0; mib < 560; mib++) fs.appendFileSync("${BALLAST}", Buffer.alloc(2 ** 20))`);
    await demo.until("the volume has grown", (cluster) => sizes(cluster) === "2Gi,1Gi,1Gi", WAIT_MS);
    await inStore(`fs.rmSync("${BALLAST}")`);
    await repository.git("commit", "--allow-empty", "--message", "Compare git with the cluster again");
    await healthyForFlux();
    const synced = await demo.get();
    assert.deepEqual([synced?.metadata.generation, sizes(synced)], [declared.metadata.generation, "2Gi,1Gi,1Gi"]);
  });

  it("a change is previewed in mode Plan, and with no store approved", async () => {
    const created = await demo.podsCreatedDuring(async () => {
      await commit("900Mi", { soakSeconds: 60 }, { mode: "Plan" });
      await reaches("Held", "Plan");
      assert.match((await platform.plugin(["plan", "demo"])).out, /off demo-store-0\n.*limits.memory 1Gi -> 900Mi/);
      await commit("900Mi", { maxUpdated: 0 });
      await healthyForFlux();
      assert.match((await reaches("Held", "MaxUpdated")).status?.rollout?.message ?? "", /1Gi -> 900Mi/);
    });
    assert.deepEqual(created, []);
  });

  it("is held at one store, which everything reports alike", async () => {
    await commit("900Mi", { maxUpdated: 1, soakSeconds: 86_400 });
    await healthyForFlux();
    const cluster = await reaches("Held", "MaxUpdated");
    assert.deepEqual(await limits(), ["900Mi", "1Gi", "1Gi"]);
    const line = await statusLine();
    assert.match(line, /^rollout: Held \(MaxUpdated\), 1\/3 stores .* demo-store-1 is next, the soak ends at /);
    assert.ok(conditionOf(cluster, "Ready")?.message?.endsWith(line));
    const table = await platform.kubectl(["get", "rheacluster"]);
    assert.match(table, /demo +True .* Held +1\/3/);
    const events = () => platform.kubectl(["get", "events", "--field-selector=reason=RolloutHeld"]);
    await until("an Event says so", async () => (await events()).includes(line), 30_000);
    note("held", `${line}\n${table}`);
  });

  it("loses a pod while it is held, and another in its soak, and both return as they were", async () => {
    for (const [name, phase, reason] of [
      ["demo-store-1", "Held", "MaxUpdated"],
      ["demo-store-2", "Soaking", undefined],
    ] as const) {
      if (phase === "Soaking") await commit("900Mi", { maxUpdated: 3, soakSeconds: 86_400 });
      const before = (await reaches(phase, reason)).status?.rollout;
      const created = await demo.podsCreatedDuring(async () => {
        await platform.remove("Pod", name, { waitMs: 60_000 });
        await platform.says(name, /ready: /, 60_000);
        await demo.untilSays("Ready", /^3 of 3 stores serving; .* 0 under-replicated/, 60_000);
      });
      const { status } = await reaches(phase, reason);
      assert.deepEqual([created, await limits()], [[name], ["900Mi", "1Gi", "1Gi"]]);
      assert.equal(status?.rollout?.soakEndsAt, before?.soakEndsAt);
    }
  });

  it("waits for its window, and completes once it is approved", async () => {
    const start = new Date(Date.parse((await demo.get())?.metadata.creationTimestamp ?? "") - 7_200_000).toISOString();
    const window = { start: start.slice(11, 16), duration: "1h", timeZone: "Atlantic/Reykjavik" };
    const approved = { maxUpdated: 3, soakSeconds: 1, undoWindowSeconds: 5 };
    await commit("900Mi", { ...approved, windows: [window] });
    await healthyForFlux();
    assert.ok((await reaches("Held", "Window")).status?.rollout?.nextWindowAt?.endsWith(`T${window.start}:00Z`));
    await commit("900Mi", { ...approved, windows: [{ ...window, duration: "4h" }] });
    await healthyForFlux();
    await reaches("Complete");
    assert.deepEqual(await limits(), ["900Mi", "900Mi", "900Mi"]);
  });

  it("a bad change is undone, and the status says so only then", async () => {
    await commit("64Mi", { maxUpdated: 1 });
    const undoing = await reaches("Undoing");
    assert.equal(conditionOf(undoing, "Reconciling")?.status, "True");
    note("undoing", undoing.status?.rollout?.message ?? "");
    const undone = await reaches("Undone");
    assert.deepEqual(await limits(), ["900Mi", "900Mi", "900Mi"]);
    assert.match(conditionOf(undone, "Stalled")?.message ?? "", /900Mi -> 64Mi is undone, because demo-store-0/);
    note("undone", conditionOf(undone, "Stalled")?.message ?? "");
    await commit("900Mi", { maxUpdated: 1 });
    await healthyForFlux();
  });

  it("no call of the team has failed", async () => {
    await billing.exec("app", ["rheactl", "put", "billing/stop", "now"]);
    const { out, err } = await steady;
    assert.match(out + err, /^\d+ rounds without a failure/);
    note("the team", out.trim());
  });
});
