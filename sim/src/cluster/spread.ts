/** The placement invariant of a converged cluster, checked from pods, nodes and the stores' own region descriptors. */
import type { RheaClusterStatus } from "@rhea/operator";
import { RESOURCES } from "@rhea/operator/kube";
import { CLUSTER, keyOf } from "./names.js";
import type { ClusterSimulation } from "./simulation.js";

const LEVELS = [
  { key: "kubernetes.io/hostname", reason: "MajorityOnOneNode" },
  { key: "topology.kubernetes.io/zone", reason: "MajorityInOneZone" },
] as const;

/**
 * No node or zone holds a majority of a region's or PD's voters if there are three with capacity, and the
 * ReplicasSpread condition is accurate. Returns the violation, or "" if there is none.
 */
export function spreadViolation({ server, groundTruth, machines, fullNodes }: ClusterSimulation): string {
  const groups = [...groundTruth.refresh().regions.values()].map((region) => groundTruth.groupOf(region));
  if (groundTruth.members.length > 1) groups.push(groundTruth.pdGroup);
  let expected: string | undefined;
  for (const { key, reason } of LEVELS) {
    const domainOf = (name = "") => server.find(RESOURCES.nodes, { name })?.metadata?.labels?.[key] ?? [];
    if (key.endsWith("zone") && new Set(machines.names().flatMap(domainOf)).size < 2) continue;
    const withCapacity = new Set(machines.names().flatMap((name) => (fullNodes.has(name) ? [] : domainOf(name))));
    for (const {
      title,
      voters: [voters = []],
    } of groups) {
      const domains = voters.flatMap((name) => domainOf(server.find(RESOURCES.pods, keyOf(name))?.spec?.nodeName));
      const holder = domains.find((domain) => domains.filter((other) => other === domain).length * 2 > voters.length);
      if (holder === undefined) continue;
      if (withCapacity.size >= 3 && voters.length > 1)
        return `${holder} holds a majority of ${title} (${voters.join(", ")})`;
      expected ??= reason;
    }
  }
  expected ??= "Spread";
  const status = server.find(RESOURCES.rheaClusters, CLUSTER)?.status as RheaClusterStatus | undefined;
  const shown = status?.conditions?.find(({ type }) => type === "ReplicasSpread")?.reason;
  return shown === expected ? "" : `ReplicasSpread has the reason ${String(shown)} instead of ${expected}`;
}

/** Returns a function that tells whether the operator has since begun or finished moving a member to another node. */
export function watchMoves({ server }: ClusterSimulation): () => boolean {
  const ordinalIn = (status: unknown) => {
    const { spread, pdSpread } = (status ?? {}) as RheaClusterStatus;
    return [spread?.ordinal, pdSpread?.ordinal].join();
  };
  let hasMoved = false;
  server.onChange(({ plural, object, previous }) => {
    hasMoved ||= plural === "rheaclusters" && ordinalIn(object.status) !== ordinalIn(previous?.status);
  });
  return () => hasMoved;
}
