/** Classifies a region's replicas as equal, divergent or damaged by comparing their digests with the quorum's. Pure. */
import type { ConfState } from "@rhea/raft";
import { differences, type RegionDigest } from "./digest.js";

/** What became known of one replica. */
export interface ReplicaDigest {
  readonly peerId: number;
  readonly storeId: number;
  /** The digest, or a string that says why there is none. */
  readonly digest: RegionDigest | string;
}

export interface ClassifiedReplica {
  readonly peerId: number;
  readonly storeId: number;
  /** Sent to clients as it is, so these names are part of the API. */
  readonly state: "equal" | "differs" | "damaged" | "silent";
  /** Empty where it is equal. */
  readonly message: string;
}

export const isDivergent = ({ state }: ClassifiedReplica): boolean => state === "differs" || state === "damaged";

/** The result of a comparison. */
export interface Classification {
  /**
   * `equal`: all responding replicas agree. `odd`: a quorum of voters agrees, and the others are divergent or damaged
   * and can be replaced. `disputed`: replicas differ, and no quorum agrees.
   */
  readonly verdict: "equal" | "odd" | "disputed";
  readonly replicas: readonly ClassifiedReplica[];
}

/**
 * Checks the responses of all members of a configuration. A digest is correct if a quorum of voters has it, in both
 * halves of a joint configuration.
 */
export function classify(configuration: ConfState, responses: readonly ReplicaDigest[]): Classification {
  const groups = groupsOf(responses);
  const hasQuorum = (group: readonly Found[]): boolean =>
    holdsQuorum(
      configuration,
      group.map(({ peerId }) => peerId),
    );
  const majority = groups.find(hasQuorum);
  const reference = majority ?? groups.toSorted((a, b) => b.length - a.length)[0];
  const replicas = responses.map((response) => describe(response, reference?.[0]));
  const isOk = !replicas.some(isDivergent);
  return { verdict: isOk ? "equal" : majority === undefined ? "disputed" : "odd", replicas };
}

/**
 * Whether these peers are a majority of the voters, in both halves of a joint configuration. Every replica also uses it
 * to accept or reject a quarantine at apply.
 */
export function holdsQuorum({ voters, votersOutgoing }: ConfState, peerIds: readonly number[]): boolean {
  const isMajority = (half: readonly number[]): boolean =>
    2 * half.filter((peerId) => peerIds.includes(peerId)).length > half.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}

interface Found extends ReplicaDigest {
  readonly digest: RegionDigest;
}

/** The healthy replicas, those with equal digests together. */
function groupsOf(responses: readonly ReplicaDigest[]): readonly (readonly Found[])[] {
  const groups: Found[][] = [];
  for (const { digest, ...response } of responses) {
    if (typeof digest === "string" || digest.damage !== undefined) continue;
    const group = groups.find(([first]) => first !== undefined && differences(first.digest, digest).length === 0);
    if (group === undefined) groups.push([{ ...response, digest }]);
    else group.push({ ...response, digest });
  }
  return groups;
}

function describe({ peerId, storeId, digest }: ReplicaDigest, reference: Found | undefined): ClassifiedReplica {
  const replica = { peerId, storeId };
  if (typeof digest === "string") return { ...replica, state: "silent", message: digest };
  if (digest.damage !== undefined) return { ...replica, state: "damaged", message: digest.damage };
  const parts = reference === undefined ? [] : differences(reference.digest, digest);
  if (parts.length === 0) return { ...replica, state: "equal", message: "" };
  return { ...replica, state: "differs", message: `other ${parts.join(", ")} than store ${reference?.storeId ?? 0}` };
}
