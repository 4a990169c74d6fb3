/** Whether a peer may take part again after a restart of its process, judged from what is known of its group. Pure. */
import { witnessSets, type Doubt } from "../identity/incarnation-registry.js";

/** Who has a vote in a group, as far as somebody knows. */
export interface KnownMembers {
  /** Counts membership changes. */
  readonly confVer: number;
  /** Stores of all voters, of both halves of a joint configuration; 0: unknown. Empty: only `confVer` is known. */
  readonly voterStores: readonly number[];
  /** Whether this process has a member, a voter or not. */
  readonly hasSelf: boolean;
}

/**
 * What a store answered. `fine`: it has met no newer life of this process, and has noted the present one durably. `unable`: it is of a version
 * that remembers nobody.
 */
export type StoreResponse = "confirmed" | "unsupported";

/** Who has the last word where stores do not answer. */
export type Authority =
  /** The placement driver remembers every life. */
  | "pd"
  /** Nobody stands above the members: a majority of them is enough after a time. */
  | "members";

export interface StartFacts {
  /** This process. */
  readonly storeId: number;
  readonly authority: Authority;
  /** The group as this process knows it: an older disk knows an older group. */
  readonly own: KnownMembers;
  /** The latest that others have told of it. */
  readonly reported: KnownMembers | undefined;
  readonly responses: ReadonlyMap<number, StoreResponse>;
  /** With `pd`: it has accepted this life, durably, and knew no newer one. */
  readonly isAccepted: boolean;
  /** With `pd`: what the disk says of itself. */
  readonly doubt: Doubt;
  /** Stores whose disks are lost, or older images: what only they knew is gone, and waiting does not bring it back. */
  readonly lost: ReadonlySet<number>;
  /** With `members`: the time for answers is over. */
  readonly hasTimedOut: boolean;
}

export type StartDecision =
  | { readonly kind: "admitted" }
  /** It would decide alone in a group that has other voters by now. */
  | { readonly kind: "stale" }
  /** `stores` have not answered yet, or cannot; none: only PD can know. */
  | { readonly kind: "waits"; readonly stores: readonly number[] };

/** Judges one group's peer. docs/internals/store-identity.md has the argument. */
export function decideStart(facts: StartFacts): StartDecision {
  const { storeId, own, reported, responses } = facts;
  const latest = reported !== undefined && isLater(reported, own) ? reported : own;
  const voters = new Set([...own.voterStores, ...latest.voterStores]);
  const others = [...voters].filter((id) => id !== storeId);
  if (facts.authority === "members") {
    const silent = others.filter((id) => !responses.has(id));
    const isMajority = voters.size - silent.length > voters.size / 2;
    return decision(silent.length === 0 || (facts.hasTimedOut && isMajority), silent);
  }
  const isAlone = own.voterStores.length === 1 && own.voterStores[0] === storeId;
  if (facts.doubt.isCopy && isAlone && others.length > 0) return { kind: "stale" };
  if (facts.isAccepted) return decideWithPd(facts, others, latest);
  const doubtful = others.filter((id) => responses.get(id) !== "confirmed");
  const isKnown = others.length > 0 && latest.voterStores.length > 0 && latest.hasSelf;
  return decision(doubtful.length === 0 && isKnown, doubtful);
}

/** PD's word stands for the silent stores only as far as PD can know. */
function decideWithPd(
  { responses, doubt, lost }: StartFacts,
  others: readonly number[],
  latest: KnownMembers,
): StartDecision {
  const present = others.filter((id) => latest.voterStores.includes(id));
  const silent = others.filter((id) => !responses.has(id));
  if (doubt.isCopy && present.some((id) => !responses.has(id))) return decision(false, silent);
  // A life that took part without PD is known to every other voter, but how far it went only to those that were there.
  const sets = witnessSets(doubt).map((set) => present.filter((id) => set.includes(id) && !lost.has(id)));
  const hasAnswered = (oneOf: readonly number[]) => oneOf.length === 0 || oneOf.some((id) => responses.has(id));
  return decision([others, ...sets].every(hasAnswered), silent);
}

function decision(isAdmitted: boolean, stores: readonly number[]): StartDecision {
  return isAdmitted ? { kind: "admitted" } : { kind: "waits", stores };
}

/** Whether `a` is news to who knows `b`: of two memberships of one count the one that names its voters. */
export function isLater(a: KnownMembers, b: KnownMembers): boolean {
  return a.confVer > b.confVer || (a.confVer === b.confVer && a.voterStores.length > 0 && b.voterStores.length === 0);
}
