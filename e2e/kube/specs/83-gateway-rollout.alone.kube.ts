/** Gateways are changed and scaled while a Go program writes, watches and holds locks. */
import assert from "node:assert/strict";
import { request } from "node:https";
import { metricsOf, responseTo } from "../../harness/probes.js";
import {
  applyGatewayExample,
  conditionOf,
  killOperator,
  note,
  operatorReady,
  runTeamProgram,
  startTeamProgram,
  timed,
  until,
  useLane,
  type Pod,
  type RheaClusterObject,
  type Secret,
} from "../harness/index.js";

const WAIT_MS = 4 * 60_000;

describe("the rollout and scaling of gateways", function () {
  this.timeout(2 * WAIT_MS);
  const lane = useLane({ operator: true });
  const team = useLane({ labels: {} });
  const demo = lane.rheaCluster("demo");
  const change = (spec: object) => lane.patch("RheaCluster", "demo", { spec });
  const memory = (limit: string | null) => ({ resources: { limits: { memory: limit } } });
  const field = (object: string, path: string) => lane.kubectl(["get", object, "-o", `jsonpath={${path}}`]);
  const gateways = async () =>
    (await lane.list<Pod>("Pod", "app.kubernetes.io/component=gateway")).filter(
      ({ metadata }) => metadata.deletionTimestamp === undefined,
    );
  const names = async () => (await gateways()).map(({ metadata }) => metadata.name).sort();
  const limits = async () =>
    (await gateways())
      .map(({ spec }) => /"limits":\{"memory":"(\w+)"/.exec(JSON.stringify(spec))?.[1] ?? "none")
      .sort();
  const reaches = (phase: string, updated: string) => {
    const isThere = ({ metadata, status }: RheaClusterObject) =>
      status?.observedGeneration === metadata.generation &&
      status?.rollout?.phase === phase &&
      status.rollout.updatedGateways === updated;
    return demo.until(`the rollout is ${phase} with ${updated} gateways`, isThere, WAIT_MS);
  };
  const untilReplicas = (what: string, test: (ready: number) => boolean) =>
    demo.until(what, ({ status }) => test(status?.gateway?.readyReplicas ?? 0), WAIT_MS);

  /** On a new connection, which may lead to any gateway. It fails if that one is killed. */
  async function putLargeValue(): Promise<void> {
    const { data = {} } = (await team.get<Secret>("Secret", "app-rhea")) ?? {};
    const [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map((file) => Buffer.from(data[file] ?? "", "base64"));
    const url = `https://demo-gateway.${lane.namespace}.svc.cluster.local/v1/kv/${team.namespace}/large`;
    const put = request(url, { method: "PUT", ca, cert, key, agent: false, signal: AbortSignal.timeout(10_000) });
    put.write(Buffer.alloc(3_000_000));
    await responseTo(put).then((response) => response.resume(), String);
  }

  let stopWitness: () => Promise<string>;
  let original: string[];

  it("keep calls in their zone when told to, and not by default while a zone has one", async () => {
    await applyGatewayExample(lane, team);
    await startTeamProgram(team);
    stopWitness = runTeamProgram(team, "witness", "throughout");
    const distribution = () => field("service/demo-gateway", ".spec.trafficDistribution");
    assert.equal(await distribution(), "");
    await change({ gateway: { service: { trafficDistribution: "PreferSameZone" } } });
    await until("the field is set", async () => /^Prefer(SameZone|Close)$/.test(await distribution()), 60_000);
    await change({ gateway: { service: { trafficDistribution: null } } });
    await until("the field is gone", async () => (await distribution()) === "", 60_000);
    original = await names();
  });

  it("hold a bad change until it is approved", async () => {
    await change({ rollout: { maxUpdated: 0 }, gateway: memory("64Mi") });
    const cluster = await reaches("Held", "0/2");
    assert.match(cluster.status?.rollout?.message ?? "", /limits.memory default -> 64Mi is held by rollout.maxUpdated/);
    assert.equal(conditionOf(cluster, "Ready")?.reason, "RolloutHeld");
    assert.deepEqual(await names(), original);
    note("held", conditionOf(cluster, "Ready")?.message ?? "");
  });

  it("undo it when the canary runs out of memory, and restart no other gateway", async () => {
    await change({ rollout: { maxUpdated: 1 } });
    const hasFailed = async () => {
      await putLargeValue();
      return (await demo.get())?.status?.rollout?.phase.startsWith("Undo") === true;
    };
    await until("the change has failed", hasFailed, WAIT_MS, { everyMs: 2_000 });
    const stalled = conditionOf(await reaches("Undone", "0/2"), "Stalled");
    assert.match(stalled?.message ?? "", /^gateways: .* 64Mi is undone, because demo-gateway-canary-/);
    assert.deepEqual(await names(), original);
    note("undone", stalled?.message ?? "");
  });

  it("hold a good change at the canary, through a lost pod and a restart of the operator", async () => {
    await change({ rollout: { soakSeconds: 5, undoWindowSeconds: 5 }, gateway: memory("512Mi") });
    note("at the canary", (await reaches("Held", "1/2")).status?.rollout?.message ?? "");
    await killOperator();
    await lane.remove("Pod", original[0] ?? "", { waitMs: 60_000 });
    await operatorReady();
    await demo.untilReady(WAIT_MS);
    assert.deepEqual(await limits(), ["512Mi", "none", "none"]);
    await change({ rollout: { maxUpdated: 2 } });
    await reaches("Complete", "2/2");
    assert.deepEqual(await limits(), ["512Mi", "512Mi"]);
  });

  it("scale out under load and back, and no watch or lock is lost", async () => {
    const autoscale = { minReplicas: 2, maxReplicas: 3, targetBusyPercent: 15, scaleInDelaySeconds: 10 };
    await change({ gateway: { autoscale } });
    const stopLoad = runTeamProgram(team, "load", "load");
    const out = await timed(() => untilReplicas("a third gateway is ready", (ready) => ready === 3));
    const stopLateWitness = runTeamProgram(team, "witness", "late");
    const watchesOf = async ({ status }: Pod) =>
      Number(/^rhea_gateway_waiting_requests (\d+)/m.exec(await metricsOf(`${status?.podIP}:7411`))?.[1]);
    const watches = async () => Promise.all((await gateways()).map(watchesOf));
    await until("all 24 watches are open", async () => (await watches()).reduce((a, b) => a + b) >= 24, 60_000);
    note("watches by gateway", (await watches()).join(", "));
    await stopLoad();
    // On a busy machine, the witnesses alone keep a gateway busy half of the time.
    await change({ gateway: { autoscale: { minReplicas: 1, targetBusyPercent: 90 } } });
    const back = await timed(() => untilReplicas("one gateway is left", (ready) => ready === 1));
    await until("the others have stopped", async () => (await demo.pods()).length === 3, 90_000);
    note("scaling", `out after ${out.seconds} s, back after ${back.seconds} s`);
    note("across the scale-in", await stopLateWitness());
    note("events", await lane.kubectl(["get", "events", "--field-selector=reason=ScaleGateways"]));
  });

  it("leave their number to another autoscaler", async () => {
    const unset = { minReplicas: null, maxReplicas: null, targetBusyPercent: null, scaleInDelaySeconds: null };
    await change({ gateway: { autoscale: { ...unset, mode: "External" } }, rollout: { maxUpdated: null } });
    await demo.untilReady(WAIT_MS);
    await lane.kubectl(["scale", "deployment/demo-gateway", "--replicas=3"]);
    await change({ gateway: memory("600Mi") });
    await reaches("Complete", "3/3");
    assert.deepEqual(await limits(), ["600Mi", "600Mi", "600Mi"]);
  });

  it("fail no call of the program", async () => {
    note("throughout", await stopWitness());
  });
});
