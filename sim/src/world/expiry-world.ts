/**
 * A store world about TTLs, merges and lists that delete. No key may go before its time or come back after it; once all has healed, every expired row
 * must be swept from every replica, and nothing else.
 */
import { InvariantError } from "@rhea/common";
import { RaftMethods } from "@rhea/proto";
import { ADMIN_FAULTS } from "./admin-faults.js";
import { Clients, createSimAdmin } from "./clients.js";
import { ConsensusChecker } from "./consensus-checker.js";
import { ExpiryClients, MORTAL } from "./expiry-clients.js";
import { createUntil } from "./progress.js";
import { SimPd } from "./sim-pd.js";
import { SimStore } from "./sim-store.js";
import type { WorldReport } from "./sim-world.js";
import { mayTakeDown, type Site } from "./site.js";
import { createStage, outcomeOf } from "./stage.js";
import { STORE_FAULTS } from "./store-faults.js";
import { isConverged } from "./world-checks.js";

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS };
const OFTEN = [
  ...["crash", "kill", "partition", "pause", "clockJump", "stormyLeader"],
  ...["split", "split", "transfer", "transfer", "move"],
] as const;
const RAFT = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };
const BURSTS = 6;
const BURST_EVERY_MS = 3_500;
const LIMIT_MS = 90_000;

/** Runs one world to its end. Never throws for a finding: the report has it. */
export async function runExpiryWorld(seed: number): Promise<WorldReport> {
  const stage = createStage(seed);
  const { queue, random, net, violations, later, counts } = stage;
  net.faults.unreliable = [RaftMethods.Messages.path];
  const member = new SimPd({ ...stage, settings: { disconnectedAfterMs: 6_000 }, clusterId: 1 }, 1);
  const pd = [member.address];
  const setting = { ...stage, safety: new ConsensusChecker(), pd, raft: RAFT, compareMs: 0 };
  const stores = [1, 2, 3, 4].map((n) => new SimStore(setting, `s${n}`));
  const admin = createSimAdmin(stage, pd);
  const nobody = new Clients({ ...stage, pd, clientCount: 0, wanted: 0, pauseMs: 0 });
  const site: Site = { ...stage, focus: undefined, members: [member], stores: () => stores, admin, clients: nobody };
  let isChaos = true;
  const clients = new ExpiryClients(stage, pd, () => {
    if (isChaos && random.chance(0.25)) loseAllTime(site);
  });
  const harm = (): void => {
    if (!isChaos) return;
    FAULTS[random.pick(OFTEN)](site);
    later(200, 1_500, harm);
  };
  const until = createUntil(queue, violations);

  for (const one of [member, ...stores]) one.start();
  await until(LIMIT_MS, "no first region with all its replicas", () => isConverged(stores, "members"));
  harm();
  for (let i = 0; i < BURSTS && violations.length === 0; i++) {
    clients.burst();
    await queue.runUntil(queue.nowMs + BURST_EVERY_MS);
  }
  isChaos = false;
  await until(LIMIT_MS, "keys did not expire", () => (clients.running > 0 ? `${clients.running} stories go on` : ""));
  await until(LIMIT_MS, "the last reads did not end", () => clients.readAll());
  await until(LIMIT_MS, "not swept", async () => isConverged(stores) || whatIsNotSwept(stores, clients.reborn));

  const wrong = violations.length === 0 ? clients.judge() : undefined;
  if (wrong !== undefined) violations.push(new InvariantError(wrong));
  await clients.close();
  admin.close();
  for (const one of [...stores, member]) one.kill();
  return { ...outcomeOf(stage, clients, setting.safety.checked), faults: counts };
}

/** All stores forget the time that they have measured since their last entries. */
function loseAllTime(site: Site): void {
  if (!mayTakeDown(site)) return;
  for (const store of site.stores()) {
    store.kill();
    store.startLater(10, 50);
  }
  site.count("siteRestart");
}

/** Looks at the rows themselves, which reads would hide. Empty if all replicas hold the same bytes, and of keys with a TTL just those written again. */
async function whatIsNotSwept(stores: readonly SimStore[], reborn: ReadonlyMap<string, boolean>): Promise<string> {
  const regions = stores.flatMap(({ engine }) => [...(engine?.internals() ?? [])]);
  const mortals = new Set<string>();
  for (const leader of regions.filter(({ isLeader }) => isLeader)) {
    const { regionId, start, end, peers } = leader.descriptor;
    if (leader.expiries.earliest !== undefined) return `region ${regionId} still expects a row to expire`;
    const states = new Set<string>();
    for (const { context } of regions.filter((one) => peers.some(({ peerId }) => peerId === one.peerId))) {
      const iterator = context.overlay.iterate({ start: `d${start}`, end: end === "" ? "e" : `d${end}` });
      let state = "";
      for (let rows = await iterator.next(100); rows.length > 0; rows = await iterator.next(100)) {
        for (const { key, value } of rows) {
          state += `${key} ${value.toString("hex")}\n`;
          if (key.includes(MORTAL)) mortals.add(key.slice(1));
        }
      }
      await iterator.close();
      states.add(state);
    }
    if (states.size !== 1) return `the replicas of region ${regionId} differ`;
  }
  for (const key of mortals) if (!reborn.has(key)) return `${key} is still there`;
  for (const [key, isSure] of reborn) if (isSure && !mortals.has(key)) return `${key} was swept though it had no TTL`;
  return "";
}
