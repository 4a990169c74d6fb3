/**
 * Decides which regions belong to a consistent cut (a cluster-wide snapshot). Stores pause writes from a hold request
 * until a release request, and a region counts if it was pinned in its state at T, the instant the release was sent.
 * docs/internals/backup.md gives the argument.
 */
import { toLatin1, overlaps, type KeyRange } from "@rhea/common";
import { PeerRole, type CutLeader, type Peer, type ReleaseCutResponse } from "@rhea/proto";
import type { Cut, CutRegion } from "./cut.js";

export interface StoreReport extends Pick<ReleaseCutResponse, "leaders" | "replicas"> {
  readonly storeId: number;
  /** The store's answer to the hold arrived before T. */
  readonly wasHeld: boolean;
}

export interface Selection extends Pick<Cut, "regions" | "gaps"> {
  /** The store that has pinned each region. */
  readonly storeIds: ReadonlyMap<number, number>;
}

interface Candidate extends KeyRange {
  readonly regionId: number;
  readonly storeId: number;
  readonly leader: CutLeader;
  /** Why the region does not count. */
  rejectReason: string | undefined;
}

const replicaId = (storeId: number, regionId: number, peerId: number): string => `${storeId}/${regionId}/${peerId}`;
const isAccepted = ({ rejectReason }: Candidate): boolean => rejectReason === undefined;

export function selectRegions(reports: readonly StoreReport[]): Selection {
  const candidates = listCandidates(reports).sort((a, b) => (a.start < b.start ? -1 : 1));
  rejectMergedSources(candidates.filter(isAccepted));
  rejectOverlaps(candidates.filter(isAccepted));
  const selected = candidates.filter(isAccepted);
  const rejected = candidates.filter((candidate) => !isAccepted(candidate));
  return {
    regions: selected.map(toCutRegion),
    gaps: uncovered(selected).map((gap) => {
      const { regionId = 0, rejectReason } = rejected.find((candidate) => overlaps(candidate, gap)) ?? {};
      return {
        ...gap,
        reason: rejectReason === undefined ? "no leader answered" : `region ${regionId} ${rejectReason}`,
      };
    }),
    storeIds: new Map(selected.map(({ regionId, storeId }) => [regionId, storeId])),
  };
}

/**
 * Replicas report their terms after T. If a quorum has no higher term than the leader, no other leader can have
 * committed a write by T.
 */
function listCandidates(reports: readonly StoreReport[]): Candidate[] {
  const terms = new Map<string, number>();
  for (const { storeId, replicas } of reports)
    for (const { regionId, peerId, term } of replicas) terms.set(replicaId(storeId, regionId, peerId), term);
  return reports.flatMap((report) =>
    report.leaders.flatMap((leader) => {
      if (leader.region === null) return [];
      const { regionId, startKey, endKey, peers } = leader.region;
      const confirms = ({ storeId, peerId }: Peer): boolean =>
        (terms.get(replicaId(storeId, regionId, peerId)) ?? Infinity) <= leader.term;
      const rejectReason = reasonToReject(leader, report.wasHeld, hasQuorum(peers, confirms));
      return [
        { regionId, storeId: report.storeId, start: toLatin1(startKey), end: toLatin1(endKey), leader, rejectReason },
      ];
    }),
  );
}

function reasonToReject(leader: CutLeader, wasHeld: boolean, isConfirmed: boolean): string | undefined {
  if (!isConfirmed) return "has no quorum that confirms its leader";
  if (!wasHeld) return "is led by a store that answered too late";
  if (!leader.drained) return "was still applying writes";
  if (!leader.unchanged) return "changed during the cut";
  return undefined;
}

/** A joint configuration needs a majority of both the new and the old voters. */
function hasQuorum(peers: readonly Peer[], confirms: (peer: Peer) => boolean): boolean {
  return [PeerRole.INCOMING_VOTER, PeerRole.DEMOTING_VOTER].every((jointRole) => {
    const voters = peers.filter(({ role }) => role === PeerRole.VOTER || role === jointRole);
    return 2 * voters.filter(confirms).length > voters.length;
  });
}

/**
 * A frozen source's log does not show whether the merge has committed. Only its target can rule out newer writes to its
 * keys.
 */
function rejectMergedSources(candidates: readonly Candidate[]): void {
  const merges = new Map(candidates.map(({ regionId, leader }) => [regionId, leader.merge]));
  for (const candidate of candidates) {
    const { merge } = candidate.leader;
    if (merge === null) continue;
    const ofTarget = merges.get(merge.targetId);
    const isPending = ofTarget?.targetId === merge.targetId && ofTarget.attempt === merge.attempt;
    if (!isPending) candidate.rejectReason = `is merging into region ${merge.targetId}`;
  }
}

/** Two regions can claim a key only after members were set by force. Neither is trusted then. */
function rejectOverlaps(sorted: readonly Candidate[]): void {
  let furthest: Candidate | undefined;
  for (const candidate of sorted) {
    if (furthest !== undefined && overlaps(furthest, candidate))
      furthest.rejectReason = candidate.rejectReason = "overlaps another region";
    if (furthest === undefined || candidate.end === "" || (furthest.end !== "" && candidate.end > furthest.end))
      furthest = candidate;
  }
}

function uncovered(sorted: readonly KeyRange[]): KeyRange[] {
  const gaps: KeyRange[] = [];
  let next = "";
  for (const { start, end } of sorted) {
    if (start > next) gaps.push({ start: next, end: start });
    if (end === "") return gaps;
    next = end;
  }
  return [...gaps, { start: next, end: "" }];
}

function toCutRegion({ regionId, start, end, leader }: Candidate): CutRegion {
  const { revision, regionTimeMs, sequenceFloor, approximateBytes, trackedFromRevision } = leader;
  return { regionId, start, end, revision, regionTimeMs, sequenceFloor, approximateBytes, trackedFromRevision };
}
