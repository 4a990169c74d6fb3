/** Classifies a region's replicas as equal, divergent or damaged by comparing their digests with the quorum's. Pure. */
import type { ConfState } from "@rhea/raft";
import { differences, type RegionDigest } from "./digest.js";

/** What became known of one replica. */
export interface Answer {
  readonly peerId: number;
  readonly storeId: number;
  /** A text says why there is no digest. */
  readonly digest: RegionDigest | string;
}

export interface ClassifiedReplica {
  readonly peerId: number;
  readonly storeId: number;
  readonly state: "equal" | "differs" | "damaged" | "silent";
  /** Empty where it is equal. */
  readonly message: string;
}

export const isDivergent = ({ state }: ClassifiedReplica): boolean => state === "differs" || state === "damaged";

/** What a comparison comes to. */
export interface Classification {
  /**
   * `equal`: all responding replicas agree. `odd`: a quorum of voters agrees, and the others are divergent or damaged and can be replaced.
   * `disputed`: replicas differ, and no quorum agrees.
   */
  readonly verdict: "equal" | "odd" | "disputed";
  readonly replicas: readonly ClassifiedReplica[];
}

/** Checks the responses of all members of a configuration. What has a quorum of its voters, in both halves of a joint one, is right. */
export function classify(configuration: ConfState, answers: readonly Answer[]): Classification {
  const groups = groupsOf(answers);
  const isRight = (group: readonly Found[]): boolean =>
    holdsQuorum(
      configuration,
      group.map(({ peerId }) => peerId),
    );
  const right = groups.find(isRight);
  const measure = right ?? groups.toSorted((a, b) => b.length - a.length)[0];
  const replicas = answers.map((answer) => describe(answer, measure?.[0]));
  const isFine = !replicas.some(isDivergent);
  return { verdict: isFine ? "equal" : right === undefined ? "disputed" : "odd", replicas };
}

/** Whether these peers are a majority of the voters, in both halves of a joint configuration. */
export function holdsQuorum({ voters, votersOutgoing }: ConfState, peerIds: readonly number[]): boolean {
  const isMajority = (half: readonly number[]): boolean =>
    2 * half.filter((peerId) => peerIds.includes(peerId)).length > half.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}

interface Found extends Answer {
  readonly digest: RegionDigest;
}

/** The healthy replicas, those with equal digests together. */
function groupsOf(answers: readonly Answer[]): readonly (readonly Found[])[] {
  const groups: Found[][] = [];
  for (const { digest, ...answer } of answers) {
    if (typeof digest === "string" || digest.damage !== undefined) continue;
    const group = groups.find(([first]) => first !== undefined && differences(first.digest, digest).length === 0);
    if (group === undefined) groups.push([{ ...answer, digest }]);
    else group.push({ ...answer, digest });
  }
  return groups;
}

function describe({ peerId, storeId, digest }: Answer, measure: Found | undefined): ClassifiedReplica {
  const replica = { peerId, storeId };
  if (typeof digest === "string") return { ...replica, state: "silent", message: digest };
  if (digest.damage !== undefined) return { ...replica, state: "damaged", message: digest.damage };
  const parts = measure === undefined ? [] : differences(measure.digest, digest);
  if (parts.length === 0) return { ...replica, state: "equal", message: "" };
  return { ...replica, state: "differs", message: `other ${parts.join(", ")} than store ${measure?.storeId ?? 0}` };
}
