/** The status pages of a store process. */
import type { Clock, Disk } from "@rhea/common";
import { raftPeersOf } from "../format/descriptor.js";
import { partnerOf } from "../region/merge/rules.js";
import type { RunningStore } from "../process/start-store.js";
import { readiness } from "./health.js";
import { createStoreMetrics, type ProcessStats } from "./metrics.js";

/** A page, as the status server of rpc takes it. */
export interface Page {
  readonly status: number;
  readonly contentType?: string;
  readonly body: string;
}

/** Pages by path. */
export type Pages = Readonly<Record<string, (query: string, namesTenants?: boolean) => Promise<Page>>>;

/**
 * Makes the pages. `store` gives undefined until the store serves: alive, not ready; `phase` returns the startup phase.
 */
export function createPages(
  store: () => RunningStore | undefined,
  env: { readonly clock: Clock; readonly disk: Disk },
  phase: () => string,
  processStats: ProcessStats,
): Pages {
  const json = (value: unknown): Page => ({
    status: 200,
    contentType: "application/json",
    body: `${JSON.stringify(value, undefined, 2)}\n`,
  });
  const startedMs = env.clock.monotonicMs();
  const onceServing =
    (page: (running: RunningStore, namesTenants: boolean) => Page | Promise<Page>) =>
    async (_query: string, namesTenants = false): Promise<Page> => {
      const running = store();
      return running === undefined ? { status: 503, body: "starting\n" } : page(running, namesTenants);
    };
  let measured: { readonly store: RunningStore; readonly metrics: ReturnType<typeof createStoreMetrics> } | undefined;
  return {
    "/livez": async () => ({ status: 200, body: "ok\n" }),
    "/readyz": async (query, namesTenants = false) => {
      const running = store();
      if (running === undefined) return { status: 503, body: `starting: ${phase()}\n` };
      const checks = readiness(running, namesTenants);
      const isReady = checks.every(({ isOk }) => isOk);
      const lines = checks.map(({ name, isOk, detail }) => `[${isOk ? "+" : "-"}] ${name}: ${detail}\n`).join("");
      const summary = isReady ? "ok\n" : "not ready\n";
      return {
        status: isReady ? 200 : 503,
        body: /(?:^|&)verbose\b/.test(query) || !isReady ? lines + summary : summary,
      };
    },
    "/metrics": onceServing(async (running, namesTenants) => {
      if (measured?.store !== running)
        measured = { store: running, metrics: createStoreMetrics(running, env, startedMs, processStats) };
      return {
        status: 200,
        contentType: "text/plain; version=0.0.4; charset=utf-8",
        body: await measured.metrics(namesTenants),
      };
    }),
    "/debug/regions": onceServing((running) => json(describeRegions(running))),
    "/debug/describe": onceServing((running) => json(describeStore(running))),
  };
}

function describeRegions({ engine }: RunningStore): unknown[] {
  return [...engine.internals()].map((region) => {
    const { descriptor, node } = region;
    const status = node?.status();
    return {
      regionId: region.regionId,
      peerId: region.peerId,
      state: region.fault === undefined ? region.state : "error",
      error: region.fault?.message,
      epoch: descriptor.epoch,
      peers: raftPeersOf(descriptor),
      raft: status === undefined ? undefined : { ...status, error: status.error?.message },
      appliedIndex: region.appliedIndex,
      durableIndex: region.durableIndex,
      revision: region.revision,
      sessions: region.sessions.size,
      sessionTables: region.sessions.tableCount,
      merge: region.mergeState && { state: region.mergeState.state, with: partnerOf(region.mergeState) },
      earliestExpiry: region.expiries.earliest,
      approximateSize: region.size.bytes,
      approximateKeys: region.size.keys,
    };
  });
}

function describeStore(store: RunningStore): unknown {
  const { engine, identity, address } = store;
  return {
    storeId: store.storeId,
    name: identity.name,
    clusterId: identity.clusterId,
    incarnation: identity.incarnation,
    address,
    hasJoined: store.hasJoined(),
    waitingRegions: engine.host.waitingGroups(),
    host: engine.host.stats(),
    log: engine.logStats(),
    overlayBytes: engine.overlayBytes,
    keptRanges: engine.retained.list().length,
    keptBytes: engine.retained.bytes,
    faults: engine
      .faults()
      .map(({ regionId, peerId, error }) => ({ regionId, peerId, code: error.code, message: error.message })),
    regions: describeRegions(store),
  };
}
