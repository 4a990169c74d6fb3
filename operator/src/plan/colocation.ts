/** Finds the regions that have a majority of their voters on one node or in one zone. */
import type { ConditionWithoutTime } from "./conditions.js";
import type { Context } from "./store-health.js";
import type { Host, PdView } from "./observed.js";

const ZONE = "topology.kubernetes.io/zone";

/** For each level, the domain that holds the majority, once per affected region. */
export type Colocation = Readonly<Record<"node" | "zone", readonly string[]>>;

/**
 * Undefined without PD's full view, and on a single machine. Zones are ignored if all eligible nodes are in the same
 * one.
 */
export function findColocation({ observed: { schedulableHosts }, view, stores }: Context): Colocation | undefined {
  if (schedulableHosts === undefined || view?.isBootstrapped !== true || view.isPartial === true) return undefined;
  const hosts = new Map(stores.map(({ pd, record }) => [pd?.storeId, record.host]));
  const zoneOf = (host: Host | undefined) => host?.labels[ZONE];
  const zones = new Set(
    [...hosts.values(), ...schedulableHosts.map(({ host }) => host)].flatMap((host) => zoneOf(host) ?? []),
  );
  return {
    node: majorityHolders(view, (storeId) => hosts.get(storeId)?.name),
    zone: zones.size < 2 ? [] : majorityHolders(view, (storeId) => zoneOf(hosts.get(storeId))),
  };
}

function majorityHolders({ regions }: PdView, domainOf: (storeId: number) => string | undefined): readonly string[] {
  return regions.flatMap(({ peers }) => {
    const domains = peers.filter(({ isVoter }) => isVoter).map(({ storeId }) => domainOf(storeId));
    return domains.find((domain) => domains.filter((other) => other === domain).length * 2 > domains.length) ?? [];
  });
}

/** The ReplicasSpread condition. It is independent of Ready, which a cluster on one node must reach too. */
export function spreadCondition(colocation: Colocation | undefined, observedGeneration: number): ConditionWithoutTime {
  const common = { type: "ReplicasSpread", observedGeneration };
  if (colocation === undefined) return { ...common, status: "Unknown", reason: "RegionsUnknown", message: "" };
  const level = colocation.node.length > 0 ? "node" : "zone";
  const { length } = colocation[level];
  if (length === 0) return { ...common, status: "True", reason: "Spread", message: "" };
  const names = [...new Set(colocation[level])].sort().join(", ");
  return {
    ...common,
    status: "False",
    reason: level === "node" ? "MajorityOnOneNode" : "MajorityInOneZone",
    message:
      `one ${level} (${names}) holds a majority of the voters of ${length} ${length === 1 ? "region" : "regions"}, which would stop without it: ` +
      `provide three ${level}s with room for a store, and quota for one extra store`,
  };
}
