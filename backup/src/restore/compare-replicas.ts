/** The last step before restored data is served: the stores compare the digests of its replicas. */
import type { RegionComparison } from "@rhea/client";
import { RheaError, fromLatin1, intersection, overlaps, toLatin1, subtractRanges, type KeyRange } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import { describeRange, endsAfter } from "../cut/key-ranges.js";
import type { RestoreDependencies } from "./request.js";
import { sideBySide } from "./side-by-side.js";

/** Each store reads one replica at a time, so this keeps about ten stores busy. */
const CONCURRENCY = 8;
const PAUSE_MS = 500;
/** Rounds in a row that compare nothing, as while a region has no leader or most of its replicas lag. */
const MAX_IDLE_ROUNDS = 10;

type Dependencies = Pick<RestoreDependencies, "client" | "sleep" | "startPhase">;

interface ListedRegion extends KeyRange {
  readonly regionId: number;
  readonly learnerIds: readonly number[];
}

async function listRegions({ client }: Dependencies, { start, end }: KeyRange): Promise<ListedRegion[]> {
  const listed: ListedRegion[] = [];
  for (let from = start; ;) {
    const { routes } = await client.admin.regions({ startKey: fromLatin1(from), endKey: fromLatin1(end) });
    for (const { regionId, startKey, endKey, peers } of routes.flatMap(({ region }) => region ?? [])) {
      const learnerIds = peers.filter(({ role }) => role === PeerRole.LEARNER).map(({ peerId }) => peerId);
      listed.push({ regionId, start: toLatin1(startKey), end: toLatin1(endKey), learnerIds });
    }
    const next = listed.at(-1)?.end ?? "";
    if (next <= from || !endsAfter({ start, end }, next)) return listed;
    from = next;
  }
}

/** Throws CORRUPTION if the replicas differ and no quorum agrees, and UNAVAILABLE if too few were compared. */
function warningsOf({ regionId, verdict, replicas }: RegionComparison, { learnerIds }: ListedRegion): string[] {
  const isLearner = ({ peerId }: { peerId: number }): boolean => learnerIds.includes(peerId);
  const others = replicas.filter(({ state }) => state !== "equal");
  const found = others.map(({ storeId, message }) => `store ${storeId}: ${message}`).join("; ");
  if (verdict === "disputed") {
    const advice = 'see "Replicas differ" in docs/operating/troubleshooting.md';
    throw new RheaError("CORRUPTION", `the replicas of region ${regionId} differ (${found}): ${advice}`);
  }
  const voters = replicas.filter((replica) => !isLearner(replica));
  if (2 * voters.filter(({ state }) => state === "equal").length <= voters.length)
    throw new RheaError("UNAVAILABLE", `region ${regionId}: ${found}`);
  return others.flatMap(({ storeId, state, peerId }) => {
    if (state !== "silent") return `a replica on store ${storeId} differed, and is being replaced: check that machine`;
    return isLearner({ peerId }) ? [] : `store ${storeId} was not compared: run rheactl verify once it has caught up`;
  });
}

/**
 * Resolves once every key of `range` was in a region whose replicas are equal, through splits and merges. A minority
 * that is down or differs gives a warning: raft catches the one up, and the other is out of service by then.
 */
export async function compareReplicas(dependencies: Dependencies, range: KeyRange): Promise<string[]> {
  const report = dependencies.startPhase("comparing replicas", "count");
  const warnings = new Set<string>();
  let [pending, regions] = [[range], await listRegions(dependencies, range)];
  let [doneCount, reason] = [0, "PD knows no region for it"];
  for (let idleRounds = 0; ;) {
    const due = regions.filter((region) => pending.some((each) => overlaps(each, region)));
    const [compared, total] = [new Map<number, KeyRange>(), doneCount + due.length];
    const compare = async (region: ListedRegion): Promise<void> => {
      report(doneCount, total);
      try {
        const comparison = await dependencies.client.admin.compareRegion(region.regionId, { isUnthrottled: true });
        for (const warning of warningsOf(comparison, region)) warnings.add(warning);
        compared.set(region.regionId, region);
        report(++doneCount, total);
      } catch (thrown) {
        const { code, retryable, message } = RheaError.from(thrown);
        // A region is not found after a merge.
        if (!retryable && code !== "NOT_FOUND" && code !== "REGION_NOT_FOUND") throw thrown;
        reason = message;
      }
    };
    await sideBySide(due, CONCURRENCY, compare);
    regions = await listRegions(dependencies, range);
    for (const now of regions) {
      // The region may have split or grown at any moment between the two listings.
      const before = compared.get(now.regionId);
      if (before !== undefined && overlaps(before, now))
        pending = pending.flatMap((each) => subtractRanges(each, [intersection(before, now)]));
    }
    const [first] = pending;
    if (first === undefined) return [...warnings];
    idleRounds = compared.size > 0 ? 0 : idleRounds + 1;
    if (idleRounds === MAX_IDLE_ROUNDS)
      throw new RheaError("UNAVAILABLE", `the replicas of ${describeRange(first)} cannot be compared: ${reason}`);
    await dependencies.sleep(PAUSE_MS);
  }
}
