import { defined } from "../../defined.js";
import type { AutoscaleMemory, Observed, PdView, SpreadAttempt } from "../../plan/index.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { PlatformDeps } from "./deps.js";
import type { ClusterMemory } from "./reconciler-state.js";
import { openHosts } from "./schedulable-hosts.js";
import { nextOrdinal, pdRecords, storeRecords } from "./records.js";
import type { Times } from "./times.js";

/** Joins the caches and PD's view into what the plan looks at. */
export function observe(
  { caches }: Pick<PlatformDeps, "caches">,
  objects: ClusterObjects,
  memory: ClusterMemory,
  view: PdView | undefined,
  times: Times,
): Observed {
  forgetRuns(objects, memory);
  const sources = { objects, caches, times, runs: memory.runs, goneNodes: memory.goneNodes, view };
  return {
    pds: objects.identity.pdCluster === undefined ? pdRecords(sources) : [],
    stores: storeRecords(sources),
    openHosts: openHosts(caches.nodes.store.values(), objects.desired.storePod, times),
    nextOrdinal: nextOrdinal(sources, "store"),
    nextPdOrdinal: objects.identity.pdCluster === undefined ? nextOrdinal(sources, "pd") : 0,
    view,
    ...defined({
      pdError: memory.pdError?.text,
      autoscale: autoscaleMemory(objects, times),
      spread: spreadAttempt(objects, times),
    }),
    wallMs: times.wallMs,
  };
}

/** The status is the memory of autoscaling: it outlives this process. */
function autoscaleMemory({ object }: ClusterObjects, times: Times): AutoscaleMemory | undefined {
  const told = object.status?.autoscale;
  return (
    told &&
    defined({
      wanted: told.wantedStores,
      highSinceMs: times.since(told.highSince),
      lowSinceMs: times.since(told.lowSince),
      lastScaleMs: times.since(told.lastScaleAt),
    })
  );
}

function spreadAttempt({ object }: ClusterObjects, times: Times): SpreadAttempt | undefined {
  const spread = object.status?.spread;
  return (
    spread && {
      ordinal: spread.ordinal,
      count: spread.attempts,
      startedMs: times.since(spread.startedAt) ?? times.nowMs,
    }
  );
}

function forgetRuns({ pods }: ClusterObjects, { runs }: ClusterMemory): void {
  const uids = new Set([...pods.pd.values(), ...pods.store.values()].map(({ metadata }) => metadata?.uid ?? ""));
  for (const uid of runs.keys()) if (!uids.has(uid)) runs.delete(uid);
}
