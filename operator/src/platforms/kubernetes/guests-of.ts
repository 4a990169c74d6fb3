/** Which RheaClusters share a PD: a guest names its host in `spec.pd.cluster`. */
import type { Caches, RheaClusterObject } from "./deps.js";

const hasTls = ({ spec }: RheaClusterObject): boolean => spec.tls?.enabled ?? true;
export const nameOf = ({ metadata }: RheaClusterObject): string => metadata?.name ?? "";

/** Why this cluster's PD cannot serve that guest, whatever runs; undefined if it can. */
export function incompatibilityOf(host: RheaClusterObject, guest: RheaClusterObject): string | undefined {
  const other = host.spec.pd?.cluster;
  const advice = "create this cluster again";
  if (other !== undefined) return `has no PD of its own: ${advice} with pd.cluster ${other}`;
  return hasTls(host) === hasTls(guest) ? undefined : `has tls.enabled ${hasTls(host)}: ${advice} with the same`;
}

/** The clusters that use this one's PD, by name. */
export function guestsOf({ rheaclusters }: Pick<Caches, "rheaclusters">, host: RheaClusterObject): RheaClusterObject[] {
  return [...rheaclusters.store.values()]
    .filter(
      ({ metadata }) => metadata?.namespace === host.metadata?.namespace && metadata?.deletionTimestamp === undefined,
    )
    .filter((guest) => guest.spec.pd?.cluster === nameOf(host) && incompatibilityOf(host, guest) === undefined)
    .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
}
