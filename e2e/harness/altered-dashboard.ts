/** A dashboard of a real cluster, which is kept in a state that would otherwise pass too quickly to be seen. */
import type { Admin, RheaClient } from "@rhea/client";
import { startDashboard, type Dashboard, type DashboardOptions } from "@rhea/dashboard";
import { Operation, StepKind } from "@rhea/proto";

function alteredDashboard(kv: RheaClient, calls: Partial<Admin>, more?: Partial<DashboardOptions>): Promise<Dashboard> {
  return startDashboard({
    connectAdmin: () => Promise.resolve({ ...kv.admin, close: () => undefined, ...calls }),
    connectClient: () => Promise.reject(new Error("this dashboard shows no keys")),
    hasTls: true,
    commandLine: (args) => args,
    ...more,
  });
}

/** PD reports the replicas on this store as pending, as it does while a store is frozen, and then catches up. */
export async function dashboardWithLaggingStore(kv: RheaClient, name: string): Promise<Dashboard> {
  const storeId = (await kv.admin.stores()).find(({ store }) => store?.name === name)?.store?.storeId;
  return alteredDashboard(kv, {
    async regions(options) {
      const page = await kv.admin.regions(options);
      const peers = page.routes.flatMap(({ region }) => region?.peers ?? []);
      const pendingPeerIds = peers.filter((peer) => peer.storeId === storeId).map(({ peerId }) => peerId);
      const lagging = { pendingPeerIds, fullyReplicated: false, hasWantedPeers: false };
      return { ...page, health: page.health.map((health) => ({ ...health, ...lagging })) };
    },
  });
}

/** PD moves a region, and the operator's rollout is complete, as after a scale-out. */
export function dashboardWithMove(kv: RheaClient): Promise<Dashboard> {
  const steps = [{ kind: StepKind.REMOVE_PEER, peer: { storeId: 1 } }];
  const move = Operation.decode(Operation.encode({ kind: "balance-region", state: "running", steps }).finish());
  return alteredDashboard(
    kv,
    { operations: () => Promise.resolve([move]) },
    { operatorStatus: () => Promise.resolve({ rollout: { phase: "Complete" } }) },
  );
}
