/** Runs one cluster simulation: start, inject faults, heal, converge, stay idle, and check the clients' history. */
import { RheaError } from "@rhea/common";
import type { RheaClusterSpec } from "@rhea/operator";
import { RESOURCES } from "@rhea/operator/kube";
import { isSame } from "../kubernetes/api-server/json.js";
import { Clients } from "../world/clients.js";
import { createUntil, type Until } from "../world/progress.js";
import type { WorldReport } from "../world/sim-world.js";
import { compareReplicas, isConverged } from "../world/world-checks.js";
import { powerOffNode, drainBesidePd, isSkewed, NODE_BACK_MS, onePerNode, threeStores } from "./skewed-placement.js";
import { FAULTS } from "./faults.js";
import { OperatorDeployment } from "./operator-deployment.js";
import { Invariants } from "./invariants.js";
import { IMAGES, keyOf, KUBECTL } from "./names.js";
import { OPERATOR_FAULTS } from "./operator-faults.js";
import { differences, picture } from "./settled.js";
import { spreadViolation, watchMoves } from "./spread.js";
import { drawSpec, endWaits, leastStores, split, userActs } from "./user.js";
import { PD, World } from "./world.js";

/** Virtual time in which a new cluster must be ready, and a hurt one whole again. */
const BIRTH_MS = 3 * 60_000;
const SETTLE_MS = 15 * 60_000;
/** This long after healing a simulated administrator checks whether stores still wait for those that are gone. */
const MANUAL_INTERVENTION_MS = 5 * 60_000;

/**
 * `chaos`: a bit of everything; `rollouts` and `losses` have more of that. `idleHour`: nothing happens, for an hour. `claimsMarked`: somebody deletes
 * all claims of the running cluster, and suspends it to look into that; `claimsRemoved`: their finalizers too. `learners`: each region has one.
 * `nodeReturns`: a node comes back after its store was replaced beside another. `storeDrained`: one of three stores on three nodes is
 * replaced; `nodeFull`: its node also has no capacity for a while. `twoVolumesLost`: two of five replicas go at once, with `maxReplacements` 1.
 */
export const CLUSTER_SCENARIOS = [
  "chaos",
  "rollouts",
  "losses",
  "idleHour",
  "claimsMarked",
  "claimsRemoved",
  "learners",
  "nodeReturns",
  "storeDrained",
  "nodeFull",
  "twoVolumesLost",
] as const;
export type ClusterScenario = (typeof CLUSTER_SCENARIOS)[number];

/** What is drawn more often than the rest. */
const COMMON: Partial<Record<ClusterScenario, readonly string[]>> = {
  chaos: [
    "scale",
    "upgrade",
    "revert",
    "kill",
    "nodeDark",
    "nodeCutOff",
    "nodeDrained",
    "volumeLost",
    "operatorDoomed",
  ],
  learners: ["scale", "upgrade", "revert", "volumeLost", "nodeRemoved", "storeMarked"],
  rollouts: ["upgrade", "revert", "scale"],
  losses: ["volumeLost", "volumeWiped", "claimDeleted", "nodeRemoved"],
};

interface SimContext {
  readonly world: World;
  readonly deployment: OperatorDeployment;
  readonly clients: Clients;
  /** Advances virtual time until nothing is missing; throws the first violation. */
  readonly until: Until;
}

/** Runs the simulation of a seed. A violation is returned in the report, not thrown. `trace` receives the trace, line by line. */
export async function runClusterWorld(
  seed: number,
  scenario: ClusterScenario = "chaos",
  trace?: (line: string) => void,
): Promise<WorldReport> {
  const { stackTraceLimit } = Error;
  if (trace === undefined) Error.stackTraceLimit = 0; // thousands of errors are part of every simulation
  const world = new World(seed, trace);
  const { queue, random, net, network, violations, safety } = world;
  const invariants = new Invariants(world);
  const watch = (): void => {
    queue.plan(scenario === "twoVolumesLost" ? 50 : 1_000, watch); // replacements would overlap only briefly
    invariants.checkState();
  };
  queue.plan(1_000, watch);
  const clients = new Clients({
    queue,
    random,
    net: { processNet: (name, time) => network.attach(name, "outside", time) },
    pd: PD,
    clientCount: 3,
    pauseMs: 1_500,
    timeoutMs: 1_000,
    backoffMs: 12_000,
    wanted: 100,
    onViolation: (error) => world.violation(error.message),
  });
  const pass = createUntil(queue, violations);
  const until: Until = async (...given) => {
    await pass(...given);
    if (violations[0] !== undefined) throw violations[0];
  };
  const failure = await live(
    { world, deployment: new OperatorDeployment(world, invariants), clients, until },
    scenario,
  ).then(
    () => undefined,
    (error: unknown) => RheaError.from(error).message,
  );
  Error.stackTraceLimit = stackTraceLimit;
  return {
    seed,
    failure,
    virtualMs: Math.round(queue.nowMs),
    events: queue.count,
    operations: clients.history.operations().length,
    completed: clients.completed,
    faults: world.counts,
    trace: `${queue.count}/${net.delivered}/${safety.checked}/${world.server.version}/${net.digest}`,
  };
}

async function live(sim: SimContext, scenario: ClusterScenario): Promise<void> {
  const { world, clients, until } = sim;
  const { machines, random, groundTruth } = world;
  const isDrain = scenario === "storeDrained" || scenario === "nodeFull";
  // These scenarios count the stores that are added.
  if (isDrain || scenario === "nodeReturns" || scenario === "idleHour") world.misplacedRatio = 0;
  const hasZones = random.chance(0.7);
  for (let i = isDrain ? 3 : random.between(3, 5); i > 0; i--)
    machines.add(`node-${i}`, hasZones ? `zone-${i % 3}` : undefined);
  const drawn = drawSpec(
    world,
    scenario === "twoVolumesLost" ? 1 : scenario === "losses" ? 0.5 : 0.15,
    scenario === "learners" ? 1 : 0,
  );
  const first = scenario === "nodeReturns" ? onePerNode(world, drawn) : isDrain ? threeStores(world, drawn) : drawn;
  world.spec = scenario === "idleHour" ? { ...first, pd: { ...first.pd, replicas: 1 } } : first;
  // Some clusters are disturbed from their first second on.
  const isBornInChaos = scenario === "chaos" && random.chance(0.2);
  if (!isBornInChaos) {
    const regions = random.between(2, 4);
    await until(BIRTH_MS, "no regions", () => (groundTruth.regions.size >= regions ? "" : `split at ${split(world)}`));
    await settle(sim, "a new cluster", BIRTH_MS, 0);
  }
  if (scenario === "idleHour") return rest(sim, 3_600_000, 0);
  const before = isBornInChaos ? undefined : picture(world);
  clients.start();
  if (scenario === "claimsMarked" || scenario === "claimsRemoved") await loseClaims(sim, scenario === "claimsRemoved");
  else if (scenario === "nodeReturns") await loseNodeForLong(sim);
  else if (scenario === "twoVolumesLost") await loseTwoVolumes(sim);
  else if (isDrain) await replaceStore(sim, scenario === "nodeFull");
  else await disturb(sim, COMMON[scenario] ?? []);
  await settle(sim, "after healing", SETTLE_MS, 12_000);
  const made = groundTruth.allStores.length;
  await awaitSpread(sim);
  const added = groundTruth.allStores.length - made;
  if (scenario === "nodeReturns" && added !== 1)
    throw new Error(`${added} stores were made for the node that came back`);
  if (added > 0) world.count("storesParted");
  if (before !== undefined && isSame(world.spec, first))
    await until(SETTLE_MS, "back at the first spec, objects differ", () => comparePictures(before, picture(world)));
  clients.stop();
  await until(SETTLE_MS, "the last reads did not end", () => (clients.running > 0 ? "clients run" : clients.readAll()));
  await rest(sim, 45_000, 2);
  await until(SETTLE_MS, "replicas lag", () => isConverged(groundTruth.engines, "still", first.regions));
  await until(SETTLE_MS, "replicas differ", () => compareReplicas(groundTruth.engines).then(() => ""));
  const wrong = clients.judge();
  if (wrong !== undefined) throw new Error(wrong);
}

function wait({ world: { queue }, until }: SimContext, durationMs: number): Promise<void> {
  const endMs = queue.nowMs + durationMs;
  return until(Infinity, "", () => (queue.nowMs < endMs ? "waits" : ""));
}

/** Users and faults act for a while. Then everything heals, and the user wants the first spec again, or another one that can be had. */
async function disturb(sim: SimContext, common: readonly string[]): Promise<void> {
  const { world, deployment } = sim;
  const { random, queue, spec: first } = world;
  const faults = { ...FAULTS, ...userActs(first) };
  const names = [...Object.keys(faults), ...Object.keys(OPERATOR_FAULTS)];
  if (random.chance(0.3)) deployment.size = 2;
  const endMs = queue.nowMs + random.between(30_000, random.chance(0.1) ? 300_000 : 120_000);
  const paceMs = random.between(2_000, 12_000);
  while (queue.nowMs < endMs) {
    const name = random.pick(random.chance(0.3) ? common : names);
    const operator = world.any(deployment.running);
    const fault = OPERATOR_FAULTS[name];
    const what =
      fault && operator ? `${operator.name} ${JSON.stringify(fault(world, operator) ?? "")}` : faults[name]?.(world);
    if (what !== undefined) {
      world.count(name);
      world.tell(`-- ${name}: ${what}`);
    }
    await wait(sim, random.between(0, paceMs));
  }
  world.heal();
  queue.plan(MANUAL_INTERVENTION_MS, () => endWaits(world));
  const replicas = leastStores(first) + random.int(3);
  const other: RheaClusterSpec = {
    ...first,
    image: random.pick([IMAGES.first, IMAGES.next]),
    pd: world.spec.pd ?? {},
    stores: { ...first.stores, replicas },
  };
  world.spec = random.chance(0.5) ? first : other;
  world.tell(`-- healed; wanted: ${JSON.stringify(world.spec)}`);
}

/** Waits for the operator and PD to correct the placement, which may take a retry. */
async function awaitSpread(sim: SimContext): Promise<void> {
  const { world, until } = sim;
  if (isSkewed(world)) await wait(sim, NODE_BACK_MS);
  await until(2 * SETTLE_MS, "replicas are not spread", () => spreadViolation(world));
  await settle(sim, "after stores were spread", SETTLE_MS, 12_000);
}

async function replaceStore(sim: SimContext, isNodeFull: boolean): Promise<void> {
  const { world, until } = sim;
  const added = new Set<string>();
  world.server.onChange(({ plural, type, object }) => {
    if (plural === "rheastores" && type === "ADDED") added.add(object.metadata.name);
  });
  const { name, node } = drainBesidePd(world);
  if (isNodeFull) world.fullNodes.add(node);
  await until(SETTLE_MS, "not replaced", () => (world.groundTruth.hasLeft(name) ? "" : name));
  if (isNodeFull) await wait(sim, 2 * NODE_BACK_MS);
  await settle(sim, "after the replacement", BIRTH_MS, 12_000);
  const violation = spreadViolation(world);
  if (violation !== "") throw new Error(`after the replacement, ${violation}`);
  // The replacement, and one attempt to use the full node.
  if (added.size !== (isNodeFull ? 2 : 1)) throw new Error(`added ${[...added].join(", ")} to replace ${name}`);
  world.fullNodes.clear();
}

async function loseTwoVolumes({ world, until }: SimContext): Promise<void> {
  const names = world.groundTruth.stores.slice(0, 2).map(({ name }) => name);
  if (!world.mayDestroy(names)) throw new Error(`a region cannot survive the loss of ${names.join(" and ")}`);
  for (const name of names) {
    world.volumes.lose(keyOf(`data-${name}`));
    world.kubelets.crash(name, 8);
  }
  await until(SETTLE_MS, "not replaced", () => names.filter((name) => !world.groundTruth.hasLeft(name)).join());
}

async function loseNodeForLong(sim: SimContext): Promise<void> {
  const { world, until } = sim;
  const turnOn = powerOffNode(world);
  const isReplaced = () =>
    world.groundTruth.allStores.some(({ lifecycle }) => lifecycle === "tombstone") && isSkewed(world);
  await until(SETTLE_MS, "its store was not replaced", () => (isReplaced() ? "" : "waits"));
  await wait(sim, 5_000); // Kubernetes keeps times in whole seconds
  turnOn();
}

/** What is on a deleted claim goes with its pod: no pod may go before its data have moved, also while the operator has not learned of it. */
async function loseClaims(sim: SimContext, withFinalizers: boolean): Promise<void> {
  const { world, deployment, until } = sim;
  const { server, groundTruth, spec } = world;
  const claims = RESOURCES.persistentVolumeClaims;
  for (const { faults } of deployment.running) faults.watchLagMs.set(claims.plural, 30_000);
  const marked = groundTruth.names.map((name) => keyOf(`data-${name}`));
  for (const key of marked) {
    server.delete(claims, key, KUBECTL);
    if (withFinalizers) server.patch(claims, key, { metadata: { finalizers: null } }, KUBECTL);
  }
  const countMembers = (): void => {
    const { length } = groundTruth.members;
    if (length < (spec.pd?.replicas ?? 3)) world.violation(`PD is down to ${length} members`);
    world.queue.plan(1_000, countMembers);
  };
  countMembers();
  world.spec = { ...spec, suspend: true };
  await wait(sim, 60_000);
  for (const { faults } of deployment.running) faults.watchLagMs.clear();
  world.spec = spec;
  await until(SETTLE_MS, "not replaced", () => marked.find((key) => server.find(claims, key))?.name ?? "");
}

/** Runs until nothing differs from what is wanted, and has not for `steadyMs`. */
async function settle({ world, until }: SimContext, when: string, limitMs: number, steadyMs: number): Promise<void> {
  let differedMs = world.queue.nowMs;
  let left = "";
  await until(limitMs, `${when}: not settled`, () => {
    if (world.queue.nowMs - differedMs < 1_000 && left !== "") return left;
    left = differences(world).join("; ");
    if (left !== "") differedMs = world.queue.nowMs;
    return left || (world.queue.nowMs - differedMs >= steadyMs ? "" : "only just");
  });
  world.tell(`-- settled: ${when}`);
}

/** A settled cluster costs nothing: no writes, no lists, no changes of PD. */
async function rest(sim: SimContext, durationMs: number, allowedMoves: number): Promise<void> {
  const { deployment } = sim;
  const countSilent = (): number => deployment.running.reduce((sum, { client }) => sum + client.silentWatches(), 0);
  const silentWatches = countSilent();
  const hasMoved = watchMoves(sim.world);
  await wait(sim, 15_000); // late counts may still be written
  const { length: operators } = deployment.running;
  const limits = {
    write: 0,
    "change of PD": 0,
    list: 0,
    get: operators > 1 ? Math.ceil(durationMs / 2_000) : 0,
    watch: 11 * operators * Math.ceil(durationMs / 300_000),
  };
  const bounds = Object.entries(limits).map(([kind, limit]) => ({ kind, limit, before: deployment.calls(kind) }));
  await wait(sim, durationMs);
  // Healing does not end a silent watch: the operator notices it minutes later, lists, and may have something to catch up with.
  if (countSilent() < silentWatches) return rest(sim, durationMs, allowedMoves);
  // A move that the invariant does not need may be due only now: after a backoff, or five minutes after a node's return.
  if (hasMoved() && allowedMoves > 0) {
    await settle(sim, "after a late move", SETTLE_MS, 12_000);
    return rest(sim, durationMs, allowedMoves - 1);
  }
  for (const { kind, limit, before } of bounds) {
    const made = deployment.calls(kind) - before;
    if (made > limit)
      throw new Error(`a settled cluster made ${made} times a ${kind} in ${durationMs} ms, limit ${limit}`);
  }
}

/** Returns what has gone and come; empty if nothing has. */
function comparePictures(before: readonly string[], after: readonly string[]): string {
  const gone = before.filter((line) => !after.includes(line));
  const come = after.filter((line) => !before.includes(line));
  const isEqual = gone.length + come.length === 0 && before.length === after.length;
  return isEqual ? "" : `\n- ${gone.join("\n- ")}\n+ ${come.join("\n+ ")}`;
}
