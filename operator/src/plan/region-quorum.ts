import { isResponsive, type Context, type ClassifiedStore } from "./store-health.js";
import { hostLossOf, passesReadiness } from "./member-state.js";
import type { PdRegion, PdView } from "./observed.js";

/** A leader reports all its regions every 30 s; older than this is not proof of anything. */
export const REPORT_FRESH_MS = 45_000;

/** Whether PD has heard of a region lately. */
export function isFresh({ reportedMsAgo }: PdRegion, { ageMs }: PdView): boolean {
  return reportedMsAgo + ageMs <= REPORT_FRESH_MS;
}

/** Learners beyond those that PD keeps; negative: so many are missing. */
export function spareLearners({ peers, wantedLearners }: PdRegion): number {
  return peers.filter(({ isVoter }) => !isVoter).length - wantedLearners;
}

/** The arithmetic of a region's quorum, without the peers of `without` if it is given up. */
export function quorumOf(
  { stores }: Context,
  region: PdRegion,
  without?: ClassifiedStore,
): { readonly holds: boolean; readonly text: string } {
  const responsive = new Set(
    stores
      .filter((store) => store !== without && isResponsive(store))
      .flatMap(({ pd }) => (pd === undefined ? [] : [pd.storeId])),
  );
  const voters = region.peers.filter(({ isVoter }) => isVoter);
  const live = voters.filter(({ peerId, storeId }) => responsive.has(storeId) && !region.downPeerIds.includes(peerId));
  const needed = Math.floor(voters.length / 2) + 1;
  return {
    holds: region.hasQuorum && live.length >= needed,
    text: `${live.length} of ${voters.length} voters are up, quorum is ${needed}`,
  };
}

/**
 * The regions that may lose their quorum if a store stops that PD does not hear. PD's word is no help here: it has all peers of such a store as
 * down, and the store may lead them. So whatever passes its readiness check counts as serving; where there is no such check, silence means that it hangs.
 */
export function regionsThatNeed({ view, stores }: Context, store: ClassifiedStore): readonly PdRegion[] {
  if (!passesReadiness(store)) return [];
  const others = stores.filter((other) => other !== store);
  const responsive = new Set(others.filter(isResponsive).map(({ pd }) => pd?.storeId));
  const partitioned = new Set(others.filter(isPartitionedFromPd).map(({ pd }) => pd?.storeId));
  return (view?.regions ?? []).filter(({ peers, downPeerIds }) => {
    const voters = peers.filter(({ isVoter }) => isVoter);
    const left = voters.filter(
      ({ storeId, peerId }) => partitioned.has(storeId) || (responsive.has(storeId) && !downPeerIds.includes(peerId)),
    );
    return voters.some(({ storeId }) => storeId === store.pd?.storeId) && left.length * 2 <= voters.length;
  });
}

/** Whether nothing but its way to PD seems to be broken. */
function isPartitionedFromPd(store: ClassifiedStore): boolean {
  return store.health.kind === "silent" && passesReadiness(store) && hostLossOf(store.record) === undefined;
}
