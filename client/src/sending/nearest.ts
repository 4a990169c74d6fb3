/** Ranks replicas by labels and round-trip time, for `readFrom: "nearest"`. Pure. */

/** Location labels with their values, the widest (zone) first. */
export type Location = readonly (readonly [label: string, value: string])[];

export interface Distance {
  /** See {@link sharedLabels}. */
  readonly shared: number;
  /** Infinity until it is measured. */
  readonly roundTripMs: number;
  readonly isLeader: boolean;
}

/** A follower needs a ReadIndex from its leader, so it must be nearer by more than measurement noise. */
const LEADER_AHEAD_MS = 1;

/**
 * Counts the labels that agree, up to the first that differs: rack 1 of another zone is another rack. One that the
 * store lacks is ignored.
 */
export function sharedLabels(location: Location, labels: Readonly<Record<string, string>> | undefined): number {
  let shared = 0;
  for (const [label, value] of location) {
    const theirs = labels?.[label];
    if (theirs === value) shared++;
    else if (theirs !== undefined) break;
  }
  return shared;
}

/** Labels decide, then the round trip; the leader wins a tie. */
export function isNearer(one: Distance, other: Distance): boolean {
  if (one.shared !== other.shared) return one.shared > other.shared;
  return costMs(one) === costMs(other) ? one.isLeader : costMs(one) < costMs(other);
}

function costMs({ roundTripMs, isLeader }: Distance): number {
  return isLeader ? roundTripMs - LEADER_AHEAD_MS : roundTripMs;
}
