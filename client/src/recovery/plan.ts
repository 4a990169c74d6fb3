/**
 * Chooses the replicas that a forced recovery keeps. Pure. docs/internals/recovery.md explains the rules.
 *
 * For example, stores 1 and 2 survive, and 3 and 4 are lost. Store 1 never received the split of region 10 at "g":
 *
 *     region             voters on   surviving replicas          plan
 *     10 ["", "p") v2    1, 3, 4     store 1                     reset on store 1, trimmed to ["", "g")
 *     30 ["g", "p") v3   2, 3, 4     store 2                     reset on store 2
 *     20 ["p", "") v2    1, 2, 3     stores 1 and 2 (a quorum)   left alone
 *
 * Region 30 gets the keys that both claim, because its version is higher. If a region to reset has several surviving
 * replicas, the one with the highest last term, then last index, is kept, and the others are discarded.
 */
import { PeerRole, type Peer, type ReplicaReport } from "@rhea/proto";

/** Latin-1 keys. Unlike in a `KeyRange`, no upper bound is {@link END}, so that ends sort like any other key. */
export interface Range {
  readonly start: string;
  readonly end: string;
}

/** Sorts after every Latin-1 key. */
export const END = "\u0100";

/** A replica on a surviving store. */
export interface Replica extends Range, Readonly<Omit<ReplicaReport, "region">> {
  readonly storeId: number;
  readonly regionId: number;
  readonly version: number;
  readonly confVer: number;
  readonly peers: readonly Peer[];
}

/** A region to reset, with the range that it keeps. */
export interface Reset extends Range {
  readonly kept: Replica;
}

export interface Plan {
  readonly regionCount: number;
  /** In key order. */
  readonly resets: readonly Reset[];
  /** Replicas to remove after all resets, each with a kept replica that takes its keys. */
  readonly discards: readonly { readonly replica: Replica; readonly successor: Replica }[];
  /** Keys that no surviving region can serve. A plan with gaps must not run. */
  readonly gaps: readonly Range[];
}

export interface PlanInput {
  readonly replicas: readonly Replica[];
  readonly survivors: ReadonlySet<number>;
  readonly resetsAll: boolean;
  /** A recovery has begun, so a region with one member may have been reset and still need its counters raised. */
  readonly isInProgress: boolean;
}

interface Candidate {
  /** The replica with the most up-to-date log. */
  readonly kept: Replica;
  /** The replica that has applied the most. `kept` reaches at least its epoch by replaying its log. */
  readonly newest: Replica;
  readonly replicas: readonly Replica[];
}

export const votersOf = ({ peers }: Replica): Peer[] => peers.filter(({ role }) => role !== PeerRole.LEARNER);

const isOnlyMember = ({ peers, peerId }: Replica): boolean => peers.length === 1 && peers[0]?.peerId === peerId;

const overlaps = (a: Range, b: Range): boolean => a.start < b.end && b.start < a.end;

export function planResets(input: PlanInput): Plan {
  const byRegion = new Map<number, Replica[]>();
  for (const one of input.replicas) byRegion.set(one.regionId, [...(byRegion.get(one.regionId) ?? []), one]);
  const { owners, gaps } = assignRanges([...byRegion.values()].flatMap((replicas) => choose(replicas) ?? []));
  const ids = new Set(owners.filter((owner) => needsReset(owner, input)).map(({ kept }) => kept.regionId));
  // A reset cancels a merge, which must happen on both sides.
  for (const { kept } of owners) if (ids.has(kept.regionId) && kept.mergingWith !== 0) ids.add(kept.mergingWith);
  const resets = owners
    .filter(({ kept }) => ids.has(kept.regionId) || ids.has(kept.mergingWith))
    .map(({ kept, start, end }) => ({ kept, start, end }));
  const ownerIds = new Set(owners.map(({ kept }) => kept.regionId));
  const keptOf = new Map(resets.map(({ kept }) => [kept.regionId, kept]));
  const discards = input.replicas.flatMap((replica) => {
    const successor = ownerIds.has(replica.regionId)
      ? keptOf.get(replica.regionId)
      : resets.find((reset) => overlaps(reset, replica))?.kept;
    return successor === undefined || successor === replica ? [] : [{ replica, successor }];
  });
  return { regionCount: owners.length, resets, discards, gaps };
}

/** The replicas to reset next. Merge targets go first, because their logs may absorb the frozen sources. */
export function nextResets({ resets }: Plan): Replica[] {
  const pending = resets.map(({ kept }) => kept).filter((kept) => !isOnlyMember(kept));
  const unfrozen = pending.filter(({ isFrozen }) => !isFrozen);
  return unfrozen.length > 0 ? unfrozen : pending;
}

function choose(replicas: readonly Replica[]): Candidate | undefined {
  const usable = replicas.filter(({ hasData, isBroken }) => hasData && !isBroken);
  const [newest] = usable.toSorted((a, b) => b.confVer - a.confVer || b.version - a.version);
  if (newest === undefined) return undefined;
  // An old copy of a sole voter elects itself, so its term proves nothing.
  const isSelfElected = (one: Replica): boolean =>
    one.confVer < newest.confVer && votersOf(one).every(({ peerId }) => peerId === one.peerId);
  const [kept = newest] = usable
    .filter((one) => !isSelfElected(one))
    .sort(
      (a, b) =>
        b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || b.revision - a.revision || a.storeId - b.storeId,
    );
  return { kept, newest, replicas };
}

/** Gives each key to the region with the highest version. A region keeps one contiguous range. */
function assignRanges(candidates: readonly Candidate[]): { owners: (Candidate & Range)[]; gaps: Range[] } {
  const owners: (Candidate & Range)[] = [];
  const gaps: Range[] = [{ start: "", end: END }];
  for (const candidate of candidates.toSorted((a, b) => b.newest.version - a.newest.version)) {
    const { newest } = candidate;
    const at = gaps.findIndex((gap) => overlaps(gap, newest));
    const gap = gaps[at];
    if (gap === undefined) continue;
    const start = newest.start > gap.start ? newest.start : gap.start;
    const end = newest.end < gap.end ? newest.end : gap.end;
    const rest = [
      { ...gap, end: start },
      { ...gap, start: end },
    ];
    gaps.splice(at, 1, ...rest.filter((range) => range.start < range.end));
    owners.push({ ...candidate, start, end });
  }
  return { owners: owners.sort((a, b) => (a.start < b.start ? -1 : 1)), gaps };
}

function needsReset(owner: Candidate & Range, input: PlanInput): boolean {
  const { survivors, resetsAll, isInProgress } = input;
  const { kept, newest, replicas } = owner;
  if (resetsAll || (isInProgress && isOnlyMember(kept))) return true;
  const isAlive = ({ storeId, peerId }: Peer): boolean =>
    survivors.has(storeId) && !replicas.some((one) => one.peerId === peerId && one.isBroken);
  // The quorum may be gone once the log is applied.
  if (kept.hasPendingConfChange && ![...kept.peers, ...newest.peers].every(isAlive)) return true;
  // A voter without a replica was removed by a change that the survivors missed, unless a split is about to create it.
  const exists = ({ storeId, peerId }: Peer): boolean =>
    replicas.some((one) => one.peerId === peerId) ||
    input.replicas.some((one) => one.storeId === storeId && one.version < newest.version && overlaps(one, newest));
  if (2 * votersOf(newest).filter(isAlive).filter(exists).length <= votersOf(newest).length) return true;
  // Every member's view counts: one that missed a membership change would wait for lost stores to admit it.
  const members = replicas.filter(
    ({ hasData, peerId }) => hasData && newest.peers.some((peer) => peer.peerId === peerId),
  );
  return [kept, newest, ...members].map(votersOf).some((voters) => 2 * voters.filter(isAlive).length <= voters.length);
}
