/**
 * A simulation in which balances move under faults. In the end each move is in both its accounts once or in neither,
 * and all replicas are equal.
 */
import { compileProcedures, type Procedure } from "@rhea/store";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { startSmallCluster } from "../world/small-cluster.js";
import type { SimulationReport } from "../world/store-simulation.js";
import type { SimCluster } from "../world/sim-cluster.js";
import { createSimContext } from "../world/context.js";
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
  const { queue, random, violations, count } = sim;
  let isStarted = false;
  let isOneWrong = false;
  /**
   * At most one restart loads no procedure, or a version that creates money. The audit fails if that version ever takes
   * effect.
   */
  const procedures = (): readonly Procedure[] => {
    if (!isStarted || isOneWrong || bankClients.running === 0 || random.chance(0.5))
      return compileProcedures([{ file: "a", text: LEDGER }]);
    isOneWrong = true;
    const isAbsent = random.chance(0.5);
    count(isAbsent ? "noCode" : "otherCode");
    return isAbsent ? [] : compileProcedures([{ file: "b", text: LEDGER.replace("-amount", "0") }]);
  };
  const options = { storeCount: 4, raft: RAFT, compareMs: 500, procedures, limitMs: LIMIT_MS };
  const cluster = await startSmallCluster(sim, options);
  const [{ until }, stores] = [cluster, cluster.stores()];
  const bankClients = new BankClients(sim, cluster.pd);
  isStarted = true;
  bankClients.start();
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    await queue.runUntil(queue.nowMs + random.between(50, 700));
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster, bankClients);
  }
  cluster.heal();
  bankClients.isStopped = true;
  await until("did not converge", () => (bankClients.running > 0 ? "clients still wait" : isConverged(stores)));
  await until("the accounts cannot be read", () => bankClients.audit().then(() => "", String));
  await until("replicas are not compared", async () => {
    checkRegionInvariants(stores);
    return isConverged(stores) || compareReplicas(stores);
  });
  return cluster.end(bankClients);
}
