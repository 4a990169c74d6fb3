import { isResponsive, isMember, isUnused, type Context } from "./store-health.js";
import { isPodUnready, passesReadiness } from "./member-state.js";
import type { MemberRecord } from "./observed.js";

/** The `minAvailable` values of the cluster's PodDisruptionBudgets. */
export interface Disruptions {
  readonly storesMinAvailable: number;
  readonly pdMinAvailable: number;
}

/**
 * Allows as many evictions as every region, and PD, can survive with a quorum. A healthy cluster always allows one,
 * even with a single replica, so that node drains do not hang. While PD is unreachable none is allowed, except of a
 * sole store or member. Unresponsive pods that are still Ready raise the minimum, because Kubernetes takes about 40 s
 * to notice a dead node. A sole PD member that could not return is not evicted if it can be replaced first.
 */
export function computeDisruptions(context: Context): Disruptions {
  return { storesMinAvailable: storesMinAvailable(context), pdMinAvailable: pdMinAvailable(context) };
}

/** A budget counts ready pods, sidecars included. */
function countsAsHealthy(member: { readonly record: MemberRecord }): boolean {
  return passesReadiness(member) && !isPodUnready(member.record.process);
}

function pdMinAvailable({ view, pds }: Context): number {
  const forSoleVoter = pds.some(({ record }) => record.canLeaveNode === true) ? pds.length : 0;
  if (view === undefined) return pds.length <= 1 ? forSoleVoter : pds.length;
  const voters = view.members.filter(({ isVoter }) => isVoter).length;
  const readyButUnresponsive = pds.filter(
    (pd) => countsAsHealthy(pd) && !(pd.member?.isVoter === true && pd.member.isHealthy),
  ).length;
  return voters <= 1 ? forSoleVoter : Math.floor(voters / 2) + 1 + readyButUnresponsive;
}

/**
 * Returns the responsive stores, less the number of voters that the weakest region can lose (`spare`). The budget
 * cannot say which pods may go, so every eviction is assumed to hit that region.
 */
function storesMinAvailable({ view, stores }: Context): number {
  const present = stores
    .filter((store) => isMember(store) || store.isLeaving || store.health.kind === "draining")
    .filter((store) => !isUnused(store) || store.record.refusal === undefined);
  if (present.length <= 1) return 0;
  const running = present.filter(isResponsive);
  const readyButUnresponsive = stores.filter((store) => countsAsHealthy(store) && !running.includes(store)).length;
  if (view === undefined || view.isPartial === true)
    return Math.max(present.length, running.length + readyButUnresponsive);
  const responsive = new Set(running.flatMap(({ pd }) => (pd === undefined ? [] : [pd.storeId])));
  const spares = view.regions.map(({ peers, downPeerIds }) => {
    const voters = peers.filter(({ isVoter }) => isVoter);
    const live = voters.filter(({ storeId, peerId }) => responsive.has(storeId) && !downPeerIds.includes(peerId));
    return live.length - (Math.floor(voters.length / 2) + 1);
  });
  const isHealthy =
    running.length === present.length && view.regions.every(({ isFullyReplicated }) => isFullyReplicated);
  const spare = Math.max(0, Math.min(present.length, ...spares));
  return Math.max(0, running.length - (isHealthy ? Math.max(1, spare) : spare)) + readyButUnresponsive;
}
