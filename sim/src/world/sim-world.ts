/**
 * One seed, one run: PD, stores, clients and a nemesis on virtual time. First chaos, then everything heals and the world must
 * elect, answer, replace what is lost, and converge; at the end the clients' history must be linearizable.
 */
import { createAdmin } from "@rhea/client";
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { RaftMethods, type RaftBatchInit } from "@rhea/proto";
import { EventQueue, createProcessTime, createRandom, createSimNet, type SimRandom } from "@rhea/testkit";
import { createClients } from "./clients.js";
import type { Focus } from "./focus.js";
import { createNemesis } from "./nemesis.js";
import { createUntil } from "./progress.js";
import { createConsensusChecker } from "./consensus-checker.js";
import { createSimPd, type SimPd } from "./sim-pd.js";
import { createSimStore, type SimStore, type StoreSetting } from "./sim-store.js";
import { checkWorld, compareReplicas, compareWithPd, isConverged } from "./world-checks.js";

/** How long and how hard. */
export interface WorldOptions {
  /** Virtual ms of chaos; default 10,000. */
  readonly chaosMs?: number;
  /** Operations the clients begin at least; default 1,000. */
  readonly operations?: number;
  /** What is common in it; default: a bit of everything. */
  readonly focus?: Focus;
  /** Hears what all processes log; default nobody. */
  readonly logger?: Logger;
}

export interface WorldReport {
  readonly seed: number;
  /** Why it failed, or undefined. */
  readonly failure: string | undefined;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly completed: number;
  /** How often each fault was done: crash, partition, move, ... */
  readonly faults: Readonly<Record<string, number>>;
  /** Digest of all that happened: equal seeds give equal traces. */
  readonly trace: string;
}

/** Numbers of raft's message types that vouch for something. */
const APPEND_RESPONSE = 4;
const VOTE_RESPONSE = 6;
const STORES = 4;
/** The first region has its replicas within this time. */
const BIRTH_LIMIT_MS = 30_000;
const HEAL_LIMIT_MS = 90_000;
/** Slow worlds and unlucky nemeses get this much longer. */
const CHAOS_LIMIT_MS = 60_000;

/** Runs one world to its end. Never throws for a finding: the report has it. */
export async function runWorld(seed: number, options: WorldOptions = {}): Promise<WorldReport> {
  const random = createRandom(seed);
  const queue = new EventQueue();
  const net = createSimNet(queue, random);
  net.faults.unreliable = [RaftMethods.Messages.path];
  const safety = createConsensusChecker();
  const violations: Error[] = [];
  const onViolation = (error: Error): void => void violations.push(error);
  // A third of the worlds are stormy: leaders last for milliseconds.
  const isStormy = random.chance(0.33);

  const members: SimPd[] = [];
  const setting = { queue, random, net, logger: options.logger, onViolation };
  const settings = drawSettings(random);
  for (let i = 1; i <= random.pick([1, 1, 3]); i++)
    members.push(createSimPd({ ...setting, settings, clusterId: 1 }, `pd${i}`, i === 1 ? [] : ["pd1:7400"]));
  const pd = members.map(({ node }) => `${node}:7400`);
  let stores: SimStore[] = [];
  let lastStore = 0;
  const storeSetting: StoreSetting = {
    ...setting,
    safety,
    pd,
    raft: isStormy ? QUICK : drawLimits(random),
    compareMs: seed % 2 === 0 ? 500 : 0,
    onLeader: (store, groupId, term) => {
      nemesis.onLeader(store, groupId, term);
    },
    onCommitted: (store, groupId, term) => {
      nemesis.onCommitted(store, groupId, term);
    },
  };
  const addStore = (): SimStore => createSimStore(storeSetting, `s${++lastStore}`);
  for (let i = 0; i < STORES; i++) stores.push(addStore());

  const adminTime = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  const admin = createAdmin(
    { pd, timeoutMs: 2_000 },
    {
      net: net.processNet("admin", adminTime).net,
      clock: adminTime.clock,
      scheduler: adminTime.scheduler,
      rng: random,
    },
  );
  const chaosMs = options.chaosMs ?? 10_000;
  const wanted = options.operations ?? 1_000;
  const clients = createClients({ queue, random, net, pd, wanted, onViolation, pauseMs: isStormy ? 15 : 50 });
  const nemesis = createNemesis({
    queue,
    random,
    net,
    admin,
    members,
    isStormy,
    focus: options.focus,
    stores: () => stores,
    isWhole: () => stores.every((store) => store.isUp && !store.mayEnd) && isConverged(stores, "members") === "",
    rush: (start, end) => {
      clients.rush(start, end);
    },
  });

  // An older disk that lived on since has forgotten votes and entries that it vouched for: whatever it says in those regions may be wrong.
  net.tap = (from, _to, path, message, isAnswer) => {
    if (isAnswer || path !== RaftMethods.Messages.path) return;
    const store = stores.find(({ node }) => node === from);
    if (store?.mayEnd !== true) return;
    for (const { type, reject, groupId = 0, term = 0 } of (message as RaftBatchInit).messages ?? []) {
      if (reject === true || (type !== VOTE_RESPONSE && type !== APPEND_RESPONSE)) continue;
      if (store.setBack !== "known") store.vouchedIn.add(groupId);
      else if (store.vouchedIn.has(groupId)) {
        const what = type === VOTE_RESPONSE ? "votes" : "acknowledges";
        onViolation(
          new InvariantError(`${from} runs from an older disk and ${what} in region ${groupId}, term ${term}`),
        );
      }
    }
  };

  /** Does what an operator does for a store that has ended for good: says so to PD, and starts another one. */
  const replaceLost = (): void => {
    for (const lost of stores) {
      if (lost.refusal === undefined) continue;
      const fresh = addStore();
      stores = stores.map((store) => (store === lost ? fresh : store));
      fresh.start();
      nemesis.counts[`replaced ${lost.refusal.code}`] = (nemesis.counts[`replaced ${lost.refusal.code}`] ?? 0) + 1;
      const report = (): void => {
        admin.reportDiskLost(lost.storeId, { reason: "sim" }).catch(() => queue.plan(500, report));
      };
      report();
    }
  };
  let checkedSecond = 0;
  const afterEach = (): void => {
    const second = Math.floor(queue.nowMs / 1000);
    if (second === checkedSecond) return;
    checkedSecond = second;
    try {
      checkWorld(stores);
      replaceLost();
    } catch (error) {
      violations.push(RheaError.from(error));
    }
  };
  const until = createUntil(queue, violations, afterEach);

  for (const member of members) member.start();
  for (const store of stores) store.start();
  await until(BIRTH_LIMIT_MS, "no first region with all its replicas", () => isConverged(stores, "members"));
  clients.start();
  nemesis.start();
  const startedMs = queue.nowMs;
  const { history } = clients;
  await until(chaosMs + CHAOS_LIMIT_MS, "not enough happened", () =>
    queue.nowMs >= startedMs + chaosMs && history.operations().length >= wanted && nemesis.hasDoneItsDuty
      ? ""
      : `${history.operations().length} operations, faults ${JSON.stringify(nemesis.counts)}`,
  );
  nemesis.stop();
  clients.stop();
  await until(HEAL_LIMIT_MS, "did not converge after healing", () =>
    clients.running > 0 ? `${clients.running} clients have not finished` : isConverged(stores),
  );
  // Nothing moves any more: what PD knows, what stores hold and what clients read must be one.
  await until(HEAL_LIMIT_MS, "PD's map is not that of the stores", async () => {
    // An older disk may be found out only now: then PD has to repair once more.
    await admin.setClusterConfig({ schedulingPaused: isConverged(stores, "members") === "" });
    return isConverged(stores) || compareWithPd(stores, await admin.regions(), await admin.operations());
  });
  await until(HEAL_LIMIT_MS, "the last reads did not end", () => clients.readAll());
  await until(HEAL_LIMIT_MS, "replicas are not compared", async () => {
    await compareReplicas(stores).catch(onViolation);
    return "";
  });
  if (violations.length === 0) {
    const wrong = clients.judge();
    if (wrong !== undefined) onViolation(new InvariantError(wrong));
  }
  await clients.close();
  admin.close();
  const compared = stores.reduce((sum, { engine }) => sum + (engine?.comparisons.counts.compared ?? 0), 0);
  if (compared > 0) nemesis.counts["compared"] = compared;
  for (const one of [...stores, ...members]) one.kill();
  return {
    seed,
    failure: violations[0]?.message,
    virtualMs: Math.round(queue.nowMs),
    events: queue.count,
    operations: history.operations().length,
    completed: clients.completed,
    faults: nemesis.counts,
    trace: `${queue.count}/${net.delivered}/${safety.checked}/${clients.completed}/${net.digest}`,
  };
}

/** Short timeouts and one entry per message: many terms, and logs that differ in small steps. */
const QUICK: StoreSetting["raft"] = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 };

function drawLimits(random: SimRandom): StoreSetting["raft"] {
  if (random.chance(0.3)) return QUICK;
  return { tickMs: 100, electionTicks: 8, heartbeatTicks: 2, maxMessageBytes: random.chance(0.5) ? 4096 : 1 << 20 };
}

/** PD's: some replace a silent store within seconds, some split what has more than a few keys. */
function drawSettings(random: SimRandom) {
  return {
    maxDownTimeMs: random.chance(0.3) ? 8_000 : 30 * 60_000,
    // A store at rest reports every 5 s.
    disconnectedAfterMs: 6_000,
    regionMaxKeys: random.chance(0.3) ? 8 : 960_000,
  };
}
