/** Distinguishes a region's permanent learners (read replicas) from those that await promotion or removal. Pure. */
import type { ClusterView } from "./cluster.js";
import { isVoter, type RegionDescriptor, type RegionPeer } from "./region.js";

export function learnersOf(region: RegionDescriptor): readonly RegionPeer[] {
  return region.peers.filter((peer) => !isVoter(peer));
}

/** The learners that were added manually. */
export function pinnedLearners(region: RegionDescriptor, { pins }: ClusterView): readonly RegionPeer[] {
  return region.peers.filter((peer) => !isVoter(peer) && pins.has(peer.storeId, region));
}

/** How many learners the region keeps. Pinned ones count toward the setting. */
export function wantedLearners(region: RegionDescriptor, view: ClusterView): number {
  return Math.max(view.settings.learners, pinnedLearners(region, view).length);
}

/** Learners beyond the desired number, which await promotion or removal. Negative if some are missing. */
export function surplusLearners(region: RegionDescriptor, view: ClusterView): number {
  return learnersOf(region).length - wantedLearners(region, view);
}
