/** Which replicas are right. Pure. */
import type { ConfState } from "@rhea/raft";
import { differences, type RegionDigest } from "./digest.js";

/** What became known of one replica. */
export interface Answer {
  readonly peerId: number;
  readonly storeId: number;
  /** A text says why there is no digest. */
  readonly digest: RegionDigest | string;
}

export interface JudgedReplica {
  readonly peerId: number;
  readonly storeId: number;
  readonly state: "equal" | "differs" | "damaged" | "silent";
  /** Empty where it is equal. */
  readonly message: string;
}

export const isOdd = ({ state }: JudgedReplica): boolean => state === "differs" || state === "damaged";

/** What a comparison comes to. */
export interface Judgement {
  /**
   * `equal`: nothing is wrong with those that answered. `odd`: a quorum of the voters agrees, others differ from it or are damaged: these can go.
   * `disputed`: something is wrong, and nobody can say who is right.
   */
  readonly verdict: "equal" | "odd" | "disputed";
  readonly replicas: readonly JudgedReplica[];
}

/** Judges the answers of all members of a configuration. What has a quorum of its voters, in both halves of a joint one, is right. */
export function judge(configuration: ConfState, answers: readonly Answer[]): Judgement {
  const groups = groupsOf(answers);
  const isRight = (group: readonly Found[]): boolean =>
    holdsQuorum(
      configuration,
      group.map(({ peerId }) => peerId),
    );
  const right = groups.find(isRight);
  const measure = right ?? groups.toSorted((a, b) => b.length - a.length)[0];
  const replicas = answers.map((answer) => describe(answer, measure?.[0]));
  const isFine = !replicas.some(isOdd);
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

/** The sound replicas, those with equal digests together. */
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

function describe({ peerId, storeId, digest }: Answer, measure: Found | undefined): JudgedReplica {
  const replica = { peerId, storeId };
  if (typeof digest === "string") return { ...replica, state: "silent", message: digest };
  if (digest.damage !== undefined) return { ...replica, state: "damaged", message: digest.damage };
  const parts = measure === undefined ? [] : differences(measure.digest, digest);
  if (parts.length === 0) return { ...replica, state: "equal", message: "" };
  return { ...replica, state: "differs", message: `other ${parts.join(", ")} than store ${measure?.storeId ?? 0}` };
}
