import { isResponsive, isMember, type Context } from "./store-health.js";
import { isPodUnready, passesReadiness } from "./member-state.js";
import type { MemberRecord } from "./observed.js";

/** How many processes must go on when somebody drains hosts: for a PodDisruptionBudget. */
export interface Disruptions {
  readonly storesMinAvailable: number;
  readonly pdMinAvailable: number;
}

/**
 * Computes what may be taken away: as many stores as every region can lose now and keep its quorum, and PD members down to their quorum. A healthy
 * cluster always lets one go, a cluster of one too, so that draining a host is never stuck. While PD does not answer, nothing more may go,
 * unless there is but one. What does not answer is added where Kubernetes counts it as healthy: it takes the pods of a dead node for ready for some 40 s.
 */
export function computeDisruptions({ view, stores, pds }: Context): Disruptions {
  return { storesMinAvailable: storesMinAvailable({ view, stores }), pdMinAvailable: pdMinAvailable({ view, pds }) };
}

/** A budget counts ready pods, sidecars included. */
function countsAsHealthy(member: { readonly record: MemberRecord }): boolean {
  return passesReadiness(member) && !isPodUnready(member.record.process);
}

function pdMinAvailable({ view, pds }: Pick<Context, "view" | "pds">): number {
  if (view === undefined) return pds.length <= 1 ? 0 : pds.length;
  const voters = view.members.filter(({ isVoter }) => isVoter).length;
  const readyButUnresponsive = pds.filter(
    (pd) => countsAsHealthy(pd) && !(pd.member?.isVoter === true && pd.member.isHealthy),
  ).length;
  return voters <= 1 ? 0 : Math.floor(voters / 2) + 1 + readyButUnresponsive;
}

function storesMinAvailable({ view, stores }: Pick<Context, "view" | "stores">): number {
  const present = stores.filter((store) => isMember(store) || store.isLeaving || store.health.kind === "draining");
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
