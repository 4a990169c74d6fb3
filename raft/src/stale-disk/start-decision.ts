/**
 * The rule of the stale-disk check: whether a replica may rejoin its group after a restart, given who has confirmed
 * that the disk was not rolled back. A pure function, called by `StaleDiskCheck`. PD is the placement driver; an
 * incarnation is one start of a process.
 */
import { requiredStoreSets, type ConfirmationRequirements } from "../identity/incarnation-registry.js";

/** One store's view of a group's voters. */
export interface KnownMembers {
  /** Counts membership changes. */
  readonly confVer: number;
  /** Stores of all voters, of both halves of a joint configuration; 0: unknown. Empty: only `confVer` is known. */
  readonly voterStores: readonly number[];
  /** Whether this process has a member, a voter or not. */
  readonly hasSelf: boolean;
}

/** Who confirms a disk when not all stores respond. */
export type Authority =
  /** The placement driver, which records every incarnation. */
  | "pd"
  /** A majority of the members, after a timeout. */
  | "members";

export interface StartInputs {
  /** This process. */
  readonly storeId: number;
  readonly authority: Authority;
  /** The local view of the membership, which is outdated on a stale disk. */
  readonly own: KnownMembers;
  /** The newest membership that other stores have reported. */
  readonly reported: KnownMembers | undefined;
  /** The stores that have seen no newer incarnation of this process, and have durably recorded the current one. */
  readonly confirmed: ReadonlySet<number>;
  /** With `pd`: whether PD knew no newer incarnation and has durably recorded this one. */
  readonly isAccepted: boolean;
  /** With `pd`: what this disk records about further confirmations that it needs. */
  readonly requirements: ConfirmationRequirements;
  /** Stores whose disks are lost or stale. Waiting for them is pointless. */
  readonly lost: ReadonlySet<number>;
  /** With `members`: whether the timeout for responses has expired. */
  readonly hasTimedOut: boolean;
}

export type StartDecision =
  | { readonly kind: "admitted" }
  /** The disk is stale: it shows this peer as the only voter, but the group has other voters now. */
  | { readonly kind: "stale" }
  /** `stores` have not confirmed yet. Empty if only PD can confirm. */
  | { readonly kind: "waits"; readonly stores: readonly number[] };

/**
 * Decides for one group. Whatever a stale disk forgot involved another voter, which first recorded the newer
 * incarnation. So confirmation by all other voters is enough, whereas a majority might miss that one. PD and one other
 * voter are enough too: either PD knows the newer incarnation, or all voters had to confirm it. The `members` authority
 * accepts the risk of a majority, so that one lost member cannot block a restart.
 */
export function decideStart(inputs: StartInputs): StartDecision {
  const { storeId, own, reported, confirmed } = inputs;
  const latest = reported !== undefined && isLater(reported, own) ? reported : own;
  const voters = new Set([...own.voterStores, ...latest.voterStores]);
  const others = [...voters].filter((id) => id !== storeId);
  if (inputs.authority === "members") {
    const unresponsive = others.filter((id) => !confirmed.has(id));
    const isMajority = voters.size - unresponsive.length > voters.size / 2;
    return decision(unresponsive.length === 0 || (inputs.hasTimedOut && isMajority), unresponsive);
  }
  const isSoleVoter = own.voterStores.length === 1 && own.voterStores[0] === storeId;
  if (inputs.requirements.isCopy && isSoleVoter && others.length > 0) return { kind: "stale" };
  if (inputs.isAccepted) return decideWithPd(inputs, others, latest);
  const unconfirmed = others.filter((id) => !confirmed.has(id));
  const isKnown = others.length > 0 && latest.voterStores.length > 0 && latest.hasSelf;
  return decision(unconfirmed.length === 0 && isKnown, unconfirmed);
}

/** PD's confirmation replaces that of silent stores, except for periods that PD did not observe. */
function decideWithPd(
  { confirmed, requirements, lost }: StartInputs,
  others: readonly number[],
  latest: KnownMembers,
): StartDecision {
  const present = others.filter((id) => latest.voterStores.includes(id));
  const unresponsive = others.filter((id) => !confirmed.has(id));
  if (requirements.isCopy && present.some((id) => !confirmed.has(id))) return decision(false, unresponsive);
  // Every other voter knows an incarnation that ran without PD, but only its witnesses (the stores connected then) know
  // how far its log got.
  const sets = requiredStoreSets(requirements).map((set) => present.filter((id) => set.includes(id) && !lost.has(id)));
  const hasResponded = (oneOf: readonly number[]) => oneOf.length === 0 || oneOf.some((id) => confirmed.has(id));
  return decision([others, ...sets].every(hasResponded), unresponsive);
}

function decision(isAdmitted: boolean, stores: readonly number[]): StartDecision {
  return isAdmitted ? { kind: "admitted" } : { kind: "waits", stores };
}

/** Whether `a` is newer than `b`. At the same `confVer`, a view that lists the voters wins. */
export function isLater(a: KnownMembers, b: KnownMembers): boolean {
  return a.confVer > b.confVer || (a.confVer === b.confVer && a.voterStores.length > 0 && b.voterStores.length === 0);
}
