/**
 * One seed, one run: etcd's clients use keyspaces beside ordinary ones. First leaders and replicas move and stores restart in order, which must fail no write. Then
 * everything goes wrong. Then all heals, and what the clients were told is judged.
 */
import { InvariantError, RheaError } from "@rhea/common";
import type { Replica } from "@rhea/etcd";
import { keyspaceAt } from "@rhea/proto";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { Clients } from "../world/clients.js";
import type { WorldReport } from "../world/sim-world.js";
import { SITE_FAULTS } from "../world/site-faults.js";
import { createStage } from "../world/stage.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkWorld, compareReplicas, isConverged, keyspaceRows } from "../world/world-checks.js";
import { Callers } from "./callers.js";
import { KEYSPACE_FAULTS, harmHalfway, restartInOrder } from "./faults.js";
import { judgeKeyspace } from "./judge.js";
import { startKeyspaceSite, type KeyspaceSite } from "./keyspace-site.js";
import { playLongCut } from "./long-cut.js";
import { Natives } from "./natives.js";
import { deleteKeyspace, playRebirth } from "./rebirth.js";
import { Watcher } from "./watchers.js";

/** `sliced`: the stores' clocks go on while they work, so an entry is applied over several turns. */
export const PACES = ["instant", "sliced"] as const;

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, ...SITE_FAULTS, ...KEYSPACE_FAULTS };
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
  readonly natives: Natives;
}

/** Runs one world to its end. Never throws for a finding: the report has it. Default for `pace`: by the seed. */
export async function runKeyspaceWorld(seed: number, pace = PACES[seed % 2]): Promise<WorldReport> {
  const stage = createStage(seed);
  const site = await startKeyspaceSite(stage, pace === "sliced" ? stage.random.pick([0.03, 0.1]) : 0);
  const { queue, ledgers, admin, violations } = site;
  const creations = ledgers.map(async (ledger) => {
    const { id, revision } = await admin.keyspaces.create(ledger.name, {}, { timeoutMs: 20_000 });
    ledger.hear(id, revision, queue.nowMs);
  });
  await outlast(site, "the keyspaces were not created", Promise.all(creations));
  const cast: Cast = {
    callers: ledgers.map((ledger) => new Callers(site, ledger)),
    watchers: ledgers.flatMap((ledger) => [true, false, false].map((isFirst) => new Watcher(site, ledger, isFirst))),
    clients: new Clients({ ...site, clientCount: 2, pauseMs: 150, wanted: Infinity }),
    natives: new Natives(site),
  };
  cast.clients.start();
  keepLooking(site);
  await playGently(site);
  await playChaos(site, cast);
  await comeToRest(site, cast);
  const wrong = violations.length > 0 ? [] : [cast.clients.judge(), ...ledgers.map(judgeKeyspace)];
  for (const words of wrong) if (words !== undefined) violations.push(new InvariantError(words));
  if (violations.length === 0) await playLongCut(site);
  await deleteOne(site);
  const sum = (of: "operations" | "completed") => cast.callers.reduce((all, callers) => all + callers[of], 0);
  const close = async (): Promise<void> => {
    for (const watcher of cast.watchers) watcher.close();
    for (const one of [cast.clients, cast.natives]) await one.close();
  };
  return site.end({ operations: sum("operations"), completed: sum("completed"), close });
}

/** Lets time pass until the work has ended. */
function outlast({ until, onViolation }: KeyspaceSite, what: string, work: Promise<unknown>): Promise<void> {
  let missing = "it goes on";
  work.then(() => (missing = ""), onViolation);
  return until(what, () => missing);
}

/** Nothing here damages a disk, so no replica of a keyspace may give up: PD would replace it, and no client would notice. */
function keepLooking(site: KeyspaceSite): void {
  const { stores, ports, ledgers, later, count, onViolation } = site;
  const known = new Map<string, Replica>();
  const look = (): void => {
    for (const port of ports) port.look();
    for (const { node, life, engine } of stores()) {
      for (const { fault, descriptor } of engine?.internals() ?? [])
        if (fault && keyspaceAt(descriptor.start, descriptor.end)) onViolation(fault);
      for (const { name } of ledgers) {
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

async function playGently(site: KeyspaceSite): Promise<void> {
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

async function playChaos(site: KeyspaceSite, { natives }: Cast): Promise<void> {
  const { queue, random, stores, ledgers, violations, later } = site;
  site.phase = "chaos";
  const rebirths = ledgers
    .filter(({ isReborn }) => isReborn)
    .map((ledger) => new Promise((resolve) => later(0, CHAOS_MS / 2, () => resolve(playRebirth(site, ledger)))));
  const reborn = Promise.all(rebirths).catch(site.onViolation);
  let isLurking = false;
  const lurk = (): void => {
    if (!isLurking) return;
    const store = stores().find(({ engine }) =>
      ledgers.some(({ name }) => engine?.keyspaces.all.replicaOf(name)?.isApplying === true),
    );
    if (store === undefined || !random.chance(0.1)) return;
    isLurking = false;
    harmHalfway(site, store);
  };
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    isLurking = random.chance(0.3);
    await queue.runUntil(queue.nowMs + random.between(50, 600), lurk);
    FAULTS[random.pick(OFTEN)](site);
    if (random.chance(0.15)) natives.disturb();
  }
  site.heal();
  await outlast(site, "a keyspace was not created again", reborn);
}

async function comeToRest(site: KeyspaceSite, { callers, watchers, clients, natives }: Cast): Promise<void> {
  const { until, stores, ledgers, admin } = site;
  const firstOf = async (all: readonly Promise<string>[]) => (await Promise.all(all)).find(Boolean) ?? "";
  site.heal();
  site.phase = "healed";
  clients.stop();
  await until("calls did not end", () => ([clients, ...callers].some(({ running }) => running > 0) ? "some" : ""));
  await until("native calls fail", () => firstOf([clients.readAll(), natives.finish()]));
  await until("leases did not end", () =>
    firstOf(ledgers.map(async ({ name }) => ((await admin.keyspaces.describe(name))?.leases === 0 ? "" : name))),
  );
  await until("the last reads did not end", () => firstOf(callers.map((one) => one.readAll())));
  await until("watchers did not catch up", () => watchers.map(({ missing }) => missing).find(Boolean) ?? "");
  await until(
    "the replicas did not converge",
    async () => isConverged(stores()) || compareReplicas(stores()).then(() => ""),
  );
}

/** Its rows must go from every store, also from those that have given a replica up. */
async function deleteOne(site: KeyspaceSite): Promise<void> {
  const ledger = site.random.pick(site.ledgers);
  if (site.violations.length > 0) return;
  await outlast(site, "a keyspace was not deleted", deleteKeyspace(site, ledger));
  await site.until("a deleted keyspace's rows did not go", async () => {
    for (const store of site.stores()) {
      const { length } = await keyspaceRows(store, ledger.name);
      if (length > 0) return `${store.node} has ${length} of ${ledger.name}`;
    }
    return "";
  });
}
