/**
 * Finds the RheaClusters that share a placement driver (PD). A guest cluster uses the PD of the host cluster named in
 * its `spec.pd.cluster`.
 */
import type { Caches, RheaClusterObject } from "../deps.js";

/** On a host while it has guests: its PD outlives its deletion until they are gone. */
export const SHARED_PD_FINALIZER = "rheakv.io/shared-pd";

const hasTls = ({ spec }: RheaClusterObject): boolean => spec.tls?.enabled ?? true;
export const nameOf = ({ metadata }: RheaClusterObject): string => metadata?.name ?? "";

/** Why the two specs rule out sharing, if they do. */
export function incompatibilityOf(host: RheaClusterObject, guest: RheaClusterObject): string | undefined {
  const other = host.spec.pd?.cluster;
  const advice = "create this cluster again";
  if (other !== undefined) return `has no PD of its own: ${advice} with pd.cluster ${other}`;
  return hasTls(host) === hasTls(guest) ? undefined : `has tls.enabled ${hasTls(host)}: ${advice} with the same`;
}

/**
 * The clusters that use this one's PD, except deleted and incompatible ones. They are sorted by name, because a change
 * of order would rewrite the host's NetworkPolicy.
 */
export function guestsOf({ rheaclusters }: Pick<Caches, "rheaclusters">, host: RheaClusterObject): RheaClusterObject[] {
  return [...rheaclusters.store.values()]
    .filter(
      ({ metadata }) => metadata?.namespace === host.metadata?.namespace && metadata?.deletionTimestamp === undefined,
    )
    .filter((guest) => guest.spec.pd?.cluster === nameOf(host) && incompatibilityOf(host, guest) === undefined)
    .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
}
