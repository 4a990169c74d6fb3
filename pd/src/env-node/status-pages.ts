/** The status pages of `rhea-pd`: /livez, /readyz, /metrics, /debug/cluster. */
import type { StatusPage } from "@rhea/rpc";
import type { Coordinator, Pd, Readiness } from "../service/index.js";
import { pdMetrics, type ProcessStats } from "./metrics.js";

/**
 * Makes the routes of the status server. `member` gives undefined until the process serves: alive, not ready. /livez
 * must not depend on a leader or a quorum, because Kubernetes restarts a member that fails it.
 */
export function statusPages(
  member: () => Pd | undefined,
  stats: ProcessStats,
): Record<string, (query: string, namesTenants: boolean) => StatusPage | Promise<StatusPage>> {
  return {
    "/livez": () => ({ status: 200, body: "ok\n" }),
    "/readyz": () => {
      const readiness = readinessOf(member());
      return readiness.isReady ? { status: 200, body: "ok\n" } : { status: 503, body: `${readiness.reason}\n` };
    },
    "/metrics": async (_query, namesTenants) => ({
      status: 200,
      contentType: "text/plain; version=0.0.4; charset=utf-8",
      body: await pdMetrics(member(), stats, namesTenants),
    }),
    "/debug/cluster": () => ({
      status: member()?.leading === undefined ? 503 : 200,
      contentType: "application/json",
      body: `${JSON.stringify(describeCluster(member()?.leading), withoutKeys, 2)}\n`,
    }),
  };
}

/** Region boundaries are user keys, so they are left out. */
const withoutKeys = (name: string, value: unknown): unknown => (name.endsWith("Key") ? undefined : value);

function readinessOf(member: Pd | undefined): Readiness {
  return member?.readiness ?? { isReady: false, reason: "starting, or asking to join PD" };
}

const MAX_REGIONS_SHOWN = 1000;

function describeCluster(coordinator: Coordinator | undefined): unknown {
  if (coordinator === undefined) return { isLeader: false };
  const { cluster, operations } = coordinator;
  const nowMs = coordinator.nowMs();
  // The page needs no certificate, and a grant's prefix may be a whole key.
  const { users: _users, revocations: _revocations, ...settings } = cluster.settings;
  return {
    isLeader: true,
    clusterId: coordinator.clusterId,
    isBootstrapped: coordinator.isBootstrapped,
    ...(coordinator.restoreGate.state.restore && { restore: coordinator.restoreGate.state.restore }),
    ...(coordinator.loss.isLost ? { recordsLost: coordinator.loss.describe() } : {}),
    // Programs read this setting under either name.
    settings: { ...settings, isSchedulingPaused: settings.schedulingPaused },
    stores: cluster.stores.all().map(({ faults, lastHeartbeatMs, uuid: _uuid, bootNonce: _bootNonce, ...store }) => ({
      ...store,
      silentMs: Math.round(nowMs - lastHeartbeatMs),
      faults: [...faults].map(([regionId, fault]) => ({ regionId, ...fault })),
      regions: cluster.regions.usage(store.storeId).regionIds.size,
      leaders: cluster.regions.usage(store.storeId).leaderRegionIds.size,
    })),
    regionCount: cluster.regions.size,
    regions: cluster.regions.scan("", "", MAX_REGIONS_SHOWN),
    running: [...operations.running()],
    finished: operations.finished().slice(0, 100),
  };
}
