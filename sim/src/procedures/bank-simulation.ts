/**
 * A simulation in which balances move under faults. In the end each move is in both its accounts once or in neither,
 * and all replicas are equal.
 */
import { RaftMethods } from "@rhea/proto";
import { compileProcedures } from "@rhea/store";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { Clients, createSimAdmin } from "../world/clients.js";
import { ConsensusChecker } from "../world/consensus-checker.js";
import { createUntil } from "../world/progress.js";
import { SimPd } from "../world/sim-pd.js";
import { SimStore } from "../world/sim-store.js";
import type { SimulationReport } from "../world/store-simulation.js";
import type { SimCluster } from "../world/sim-cluster.js";
import { createSimContext, outcomeOf } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkRegionInvariants, compareReplicas, isConverged } from "../world/invariants.js";
import { LEDGER, BankClients } from "./bank-clients.js";

const CHAOS_MS = 10_000;
const LIMIT_MS = 60_000;
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };

/** Blocks the responses to one client, which then retries commands that were already applied. */
function deafenClient({ random, stores, partitions, later, count }: SimCluster, { nodes }: BankClients): void {
  const node = random.pick(nodes);
  later(100, 1_500, partitions.block(stores().map((store) => [store.node, node])));
  count("clientCut");
}

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, deafenClient };
const WEIGHTED_FAULTS = [
  ...["crash", "kill", "kill", "partition", "pause", "loss", "reset"],
  ...["split", "split", "merge", "transfer", "transfer", "move", "deafenClient", "deafenClient"],
] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runBankSimulation(seed: number): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const { queue, random, net, partitions, violations, count } = sim;
  net.faults.unreliable = [RaftMethods.Messages.path];
  const member = new SimPd({ ...sim, settings: {}, clusterId: 1 }, 1);
  const pd = [member.address];
  const bankClients = new BankClients(sim, pd);
  let isOneWrong = false;
  /**
   * At most one restart loads no procedure, or a version that creates money. The audit fails if that version ever takes
   * effect.
   */
  const procedures = () => {
    if (isOneWrong || bankClients.running === 0 || random.chance(0.5))
      return compileProcedures([{ file: "a", text: LEDGER }]);
    isOneWrong = true;
    const isAbsent = random.chance(0.5);
    count(isAbsent ? "noCode" : "otherCode");
    return isAbsent ? [] : compileProcedures([{ file: "b", text: LEDGER.replace("-amount", "0") }]);
  };
  const setting = { ...sim, safety: new ConsensusChecker(), pd, raft: RAFT, compareMs: 500, procedures };
  const stores = [1, 2, 3, 4].map((n) => new SimStore(setting, `s${n}`));
  const clients = new Clients({ ...sim, pd, clientCount: 0, wanted: 0, pauseMs: 0 });
  const admin = createSimAdmin(sim, pd);
  const cluster: SimCluster = { ...sim, focus: undefined, members: [member], stores: () => stores, admin, clients };
  const until = createUntil(queue, violations);

  for (const one of [member, ...stores]) one.start();
  await until(LIMIT_MS, "no first region with all its replicas", () => isConverged(stores, "members"));
  bankClients.start();
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    await queue.runUntil(queue.nowMs + random.between(50, 700));
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster, bankClients);
  }
  Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 });
  partitions.healAll();
  for (const store of stores) store.heal();
  bankClients.isStopped = true;
  await until(LIMIT_MS, "did not converge", () =>
    bankClients.running > 0 ? "clients still wait" : isConverged(stores),
  );
  await until(LIMIT_MS, "the accounts cannot be read", () => bankClients.audit().then(() => "", String));
  await until(LIMIT_MS, "replicas are not compared", async () => {
    checkRegionInvariants(stores);
    return isConverged(stores) || ((await compareReplicas(stores).catch(sim.onViolation)) ?? "");
  });
  const report = { ...outcomeOf(sim, bankClients), faults: { ...sim.counts } };
  await bankClients.close();
  admin.close();
  for (const one of [...stores, member]) one.kill();
  return report;
}
