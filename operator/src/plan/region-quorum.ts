import { answers, type Context, type JudgedStore } from "./store-health.js";
import { hostLossOf, looksReady } from "./member-state.js";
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
  without?: JudgedStore,
): { readonly holds: boolean; readonly text: string } {
  const answering = new Set(
    stores
      .filter((store) => store !== without && answers(store))
      .flatMap(({ pd }) => (pd === undefined ? [] : [pd.storeId])),
  );
  const voters = region.peers.filter(({ isVoter }) => isVoter);
  const live = voters.filter(({ peerId, storeId }) => answering.has(storeId) && !region.downPeerIds.includes(peerId));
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
export function regionsThatNeed({ view, stores }: Context, store: JudgedStore): readonly PdRegion[] {
  if (!looksReady(store)) return [];
  const others = stores.filter((other) => other !== store);
  const heard = new Set(others.filter(answers).map(({ pd }) => pd?.storeId));
  const cutOff = new Set(others.filter(isCutOff).map(({ pd }) => pd?.storeId));
  return (view?.regions ?? []).filter(({ peers, downPeerIds }) => {
    const voters = peers.filter(({ isVoter }) => isVoter);
    const left = voters.filter(
      ({ storeId, peerId }) => cutOff.has(storeId) || (heard.has(storeId) && !downPeerIds.includes(peerId)),
    );
    return voters.some(({ storeId }) => storeId === store.pd?.storeId) && left.length * 2 <= voters.length;
  });
}

/** Whether nothing but its way to PD seems to be broken. */
function isCutOff(store: JudgedStore): boolean {
  return store.verdict.kind === "silent" && looksReady(store) && hostLossOf(store.record) === undefined;
}
