/**
 * A simulation in which etcd's clients use keyspaces beside ordinary ones. First leaders and replicas move and stores restart in order, which must fail no write. Then
 * everything goes wrong. Then all heals, and the clients' history is checked.
 */
import { InvariantError, RheaError } from "@rhea/common";
import type { Replica } from "@rhea/etcd";
import { keyspaceAt } from "@rhea/proto";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { Clients } from "../world/clients.js";
import type { WorldReport } from "../world/sim-world.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkWorld, compareReplicas, isConverged, keyspaceRows } from "../world/world-checks.js";
import { Callers } from "./callers.js";
import { KEYSPACE_FAULTS, injectMidApply, restartInOrder } from "./faults.js";
import { checkKeyspace } from "./checker.js";
import { startKeyspaceCluster, type KeyspaceCluster } from "./keyspace-cluster.js";
import { playLongPartition } from "./long-partition.js";
import { NativeClient } from "./native-client.js";
import { deleteKeyspace, playRecreation } from "./recreation.js";
import { Watcher } from "./watchers.js";

/** `sliced`: the stores' clocks advance while they work, so an entry is applied over several time slices. */
export const PACES = ["instant", "sliced"] as const;

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, ...WHOLE_CLUSTER_FAULTS, ...KEYSPACE_FAULTS };
const OFTEN = [
  ...["crash", "kill", "powerFailure", "orderlyRestart", "pause", "cutLeader", "cutLeader", "cutFollower", "oneWay"],
  ...["reset", "loss", "slowDisk", "clockJump", "pdDown", "transfer", "transfer", "move", "move", "move", "split"],
  ...["merge", "strayMerge", "strayMerge", "straySplit", "straySplit", "compare", "compare"],
] as const;
const CHAOS_MS = 7_000;
const GENTLE_ROUNDS = 2;
const LOOK_MS = 150;

interface Cast {
  readonly callers: readonly Callers[];
  readonly watchers: readonly Watcher[];
  readonly clients: Clients;
  readonly nativeClient: NativeClient;
}

/** Runs one seed. A violation is returned in the report, not thrown. Default for `pace`: by the seed. */
export async function runKeyspaceWorld(seed: number, pace = PACES[seed % 2]): Promise<WorldReport> {
  const sim = createSimContext(seed);
  const site = await startKeyspaceCluster(sim, pace === "sliced" ? sim.random.pick([0.03, 0.1]) : 0);
  const { queue, histories, admin, violations } = site;
  const creations = histories.map(async (history) => {
    const { id, revision } = await admin.keyspaces.create(history.name, {}, { timeoutMs: 20_000 });
    history.hear(id, revision, queue.nowMs);
  });
  await outlast(site, "the keyspaces were not created", Promise.all(creations));
  const cast: Cast = {
    callers: histories.map((history) => new Callers(site, history)),
    watchers: histories.flatMap((history) =>
      [true, false, false].map((isFirst) => new Watcher(site, history, isFirst)),
    ),
    clients: new Clients({ ...site, clientCount: 2, pauseMs: 150, wanted: Infinity }),
    nativeClient: new NativeClient(site),
  };
  cast.clients.start();
  keepLooking(site);
  await playGently(site);
  await playChaos(site, cast);
  await comeToRest(site, cast);
  const wrong = violations.length > 0 ? [] : [cast.clients.judge(), ...histories.map(checkKeyspace)];
  for (const words of wrong) if (words !== undefined) violations.push(new InvariantError(words));
  if (violations.length === 0) await playLongPartition(site);
  await deleteOne(site);
  const sum = (of: "operations" | "completed") => cast.callers.reduce((all, callers) => all + callers[of], 0);
  const close = async (): Promise<void> => {
    for (const watcher of cast.watchers) watcher.close();
    for (const one of [cast.clients, cast.nativeClient]) await one.close();
  };
  return site.end({ operations: sum("operations"), completed: sum("completed"), close });
}

/** Advances virtual time until the work has ended. */
function outlast({ until, onViolation }: KeyspaceCluster, what: string, work: Promise<unknown>): Promise<void> {
  let missing = "it goes on";
  work.then(() => (missing = ""), onViolation);
  return until(what, () => missing);
}

/** Nothing here damages a disk, so no replica of a keyspace may give up: PD would replace it, and no client would notice. */
function keepLooking(site: KeyspaceCluster): void {
  const { stores, ports, histories, later, count, onViolation } = site;
  const known = new Map<string, Replica>();
  const look = (): void => {
    for (const port of ports) port.look();
    for (const { node, life, engine } of stores()) {
      for (const { fault, descriptor } of engine?.internals() ?? [])
        if (fault && keyspaceAt(descriptor.start, descriptor.end)) onViolation(fault);
      for (const { name } of histories) {
        const replica = engine?.keyspaces.all.replicaOf(name);
        const peer = `${node}/${life}/${engine?.region(replica?.group.regionId ?? 0)?.peerId ?? 0}`;
        if (replica === undefined) continue;
        if ((known.get(peer) ?? replica) !== replica) count("snapshotOverReplica");
        known.set(peer, replica);
      }
    }
    try {
      checkWorld(stores());
    } catch (error) {
      onViolation(RheaError.from(error));
    }
    later(LOOK_MS, LOOK_MS, look);
  };
  look();
}

async function playGently(site: KeyspaceCluster): Promise<void> {
  const { queue, random, stores, until } = site;
  for (let round = 0; round < GENTLE_ROUNDS; round++) {
    await until("the cluster is not whole", () => isConverged(stores(), "members"));
    KEYSPACE_FAULTS.move(site);
    for (let i = 0; i < 3; i++) {
      KEYSPACE_FAULTS.transfer(site);
      await queue.runUntil(queue.nowMs + random.between(20, 200));
    }
    await until("the cluster is not whole", () => isConverged(stores(), "members"));
    await outlast(site, "a store did not stop", restartInOrder(site));
  }
  await until("the cluster is not whole", () => isConverged(stores(), "members"));
}

async function playChaos(site: KeyspaceCluster, { nativeClient }: Cast): Promise<void> {
  const { queue, random, stores, histories, violations, later } = site;
  site.phase = "chaos";
  const rebirths = histories
    .filter(({ isReborn }) => isReborn)
    .map((history) => new Promise((resolve) => later(0, CHAOS_MS / 2, () => resolve(playRecreation(site, history)))));
  const reborn = Promise.all(rebirths).catch(site.onViolation);
  let isLurking = false;
  const lurk = (): void => {
    if (!isLurking) return;
    const store = stores().find(({ engine }) =>
      histories.some(({ name }) => engine?.keyspaces.all.replicaOf(name)?.isApplying === true),
    );
    if (store === undefined || !random.chance(0.1)) return;
    isLurking = false;
    injectMidApply(site, store);
  };
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    isLurking = random.chance(0.3);
    await queue.runUntil(queue.nowMs + random.between(50, 600), lurk);
    FAULTS[random.pick(OFTEN)](site);
    if (random.chance(0.15)) nativeClient.disturb();
  }
  site.heal();
  await outlast(site, "a keyspace was not created again", reborn);
}

async function comeToRest(site: KeyspaceCluster, { callers, watchers, clients, nativeClient }: Cast): Promise<void> {
  const { until, stores, histories, admin } = site;
  const firstOf = async (all: readonly Promise<string>[]) => (await Promise.all(all)).find(Boolean) ?? "";
  site.heal();
  site.phase = "healed";
  clients.stop();
  await until("calls did not end", () => ([clients, ...callers].some(({ running }) => running > 0) ? "some" : ""));
  await until("native calls fail", () => firstOf([clients.readAll(), nativeClient.finish()]));
  await until("leases did not end", () =>
    firstOf(histories.map(async ({ name }) => ((await admin.keyspaces.describe(name))?.leases === 0 ? "" : name))),
  );
  await until("the last reads did not end", () => firstOf(callers.map((one) => one.readAll())));
  await until("watchers did not catch up", () => watchers.map(({ missing }) => missing).find(Boolean) ?? "");
  await until(
    "the replicas did not converge",
    async () => isConverged(stores()) || compareReplicas(stores()).then(() => ""),
  );
}

/** Its rows must go from every store, also from those that have given a replica up. */
async function deleteOne(site: KeyspaceCluster): Promise<void> {
  const history = site.random.pick(site.histories);
  if (site.violations.length > 0) return;
  await outlast(site, "a keyspace was not deleted", deleteKeyspace(site, history));
  await site.until("a deleted keyspace's rows did not go", async () => {
    for (const store of site.stores()) {
      const { length } = await keyspaceRows(store, history.name);
      if (length > 0) return `${store.node} has ${length} of ${history.name}`;
    }
    return "";
  });
}
