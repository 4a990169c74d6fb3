/**
 * Reconstructs PD's lost metadata from the stores' reports. The resulting plan (`PdSurvey` on the wire) has the stores,
 * the newest regions, gaps, a safe next id, and conflicts for an administrator to resolve. Pure.
 *
 * For example, stores 2 and 3 report, and both know of store 4, which is down:
 *
 *     store 2 leads   region 10 ["", "g") v3
 *     store 3 leads   region 10 ["", "p") v2 (a deposed leader), region 20 ["p", "") v2
 *
 * The plan takes region 10 at v3 and region 20. No leader reports ["g", "p"), so that range is a gap and the plan
 * is incomplete. Store 4 is registered again, because most stores know it. If the highest id seen is 33, allocation
 * resumes at 1,000,033. Had a region 30 ["a", "c") been reported too, its overlap with region 10 would be a conflict.
 */
import { MIN_LEVEL } from "@rhea/proto";
import {
  describeRegion,
  pinsFromProto,
  rangeCovers,
  votersOf,
  type KeyRange,
  type RegionDescriptor,
  type StoreIdentity,
  type StoreView,
} from "../cluster/index.js";
import { RegionMap } from "../cluster/region-map.js";
import type { StoreReport } from "./store-reports.js";

/**
 * Allocation resumes this far above the highest known id, because stores do not know every allocated id: operation ids
 * leave no trace, and others may not be in use yet. PD's own next id gets the margin too, since it may be outdated.
 */
export const ID_MARGIN = 1_000_000;

export interface PlannedStore {
  /** With the highest incarnation that anybody has seen of it. */
  readonly store: StoreIdentity;
  /** Whether the store is connected. If not, it is known only from other stores or PD's records. */
  readonly hasReported: boolean;
  readonly peers: number;
  readonly leaders: number;
  /** Why the store is rejected or stale; empty if it is neither. */
  readonly problem: string;
  /** Whether it is registered again. A store with a stale disk is too, so that it is refused from then on. */
  readonly isAccepted: boolean;
}

export interface RebuildPlan {
  readonly stores: readonly PlannedStore[];
  /** By their newest epoch, in key order; they never overlap. */
  readonly regions: readonly RegionDescriptor[];
  /** Ranges of which no leader reports a region. */
  readonly gaps: readonly { readonly startKey: string; readonly endKey: string }[];
  /** Contradictions between the reports. Any of them blocks the rebuild. */
  readonly conflicts: readonly string[];
  /** The least id that may be allocated afterwards. */
  readonly nextId: number;
  /** The cluster has had a region, though nobody may lead one now, or all that held one are unreachable. */
  readonly wasBootstrapped: boolean;
  /** Most stores were closed for a restore, so the data may be partial. A single one may have missed its end. */
  readonly isRestoring?: boolean;
  /** Voters that most regions have; 0: no region is known. */
  readonly replicas: number;
  /** The `learners` setting, as the stores last received it. */
  readonly learners: number;
  /** The key ranges with manually added learners, for each store that reported them. */
  readonly pins: ReadonlyMap<number, readonly KeyRange[]>;
  /** The highest active feature level that any store reports. */
  readonly featureLevel: number;
}

/** `recorded`: the stores that PD still has a record of; tombstones stay. `nextId`: PD's own next id. */
export function planRebuild(
  storeReports: readonly StoreReport[],
  recorded: readonly StoreView[],
  nextId: number,
): RebuildPlan {
  const { stores, conflicts } = planStores(storeReports, recorded);
  const trusted = new Set(
    stores.filter(({ problem, hasReported }) => problem === "" && hasReported).map((one) => one.store.uuid),
  );
  const trustedReports = storeReports.filter(({ store }) => trusted.has(store.uuid));
  const chosen = chooseRegions(trustedReports);
  const learnerSettings = trustedReports.flatMap(({ store, learners }) =>
    learners?.storeId === store.storeId ? [learners] : [],
  );
  const gaps = findGaps(chosen.regions);
  const used = new Set(chosen.regions.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const wasBootstrapped = storeReports.some(({ hasHistory }) => hasHistory) || listsDisconnectedStore(storeReports);
  return {
    stores: stores
      .filter(({ isAccepted, hasReported, store }) => hasReported || isAccepted || used.has(store.storeId))
      .map((one) => ({ ...one, isAccepted: one.isAccepted || (one.problem === "" && used.has(one.store.storeId)) })),
    regions: chosen.regions,
    gaps,
    conflicts: [
      ...conflicts,
      ...chosen.conflicts,
      ...findUnrelatedStores(trustedReports),
      ...(gaps.length === 0 ? coveredRegions(trustedReports) : []),
    ],
    nextId: wasBootstrapped ? Math.max(highestId(storeReports, stores), nextId) + ID_MARGIN : nextId,
    wasBootstrapped,
    isRestoring: trustedReports.filter(({ isRestoring }) => isRestoring).length > trustedReports.length / 2,
    replicas: usualReplicas(chosen.regions),
    learners: Math.max(0, ...learnerSettings.map(({ perRegion }) => perRegion)),
    pins: new Map(learnerSettings.map((learners) => [learners.storeId, pinsFromProto(learners)])),
    featureLevel: Math.max(MIN_LEVEL, ...storeReports.map(({ featureLevel }) => featureLevel)),
  };
}

/** Whether reports are missing: a store with regions is disconnected, or a range has no leader. */
export function isIncomplete({ stores, gaps, regions }: RebuildPlan): boolean {
  const used = new Set(regions.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const known = new Set(stores.map(({ store }) => store.storeId));
  const isStoreMissing = stores.some(({ hasReported, store }) => !hasReported && used.has(store.storeId));
  return gaps.length > 0 || isStoreMissing || [...used].some((storeId) => !known.has(storeId));
}

interface StorePlan {
  readonly stores: readonly PlannedStore[];
  readonly conflicts: readonly string[];
}

function planStores(storeReports: readonly StoreReport[], recorded: readonly StoreView[]): StorePlan {
  const newest = newestIncarnations(storeReports);
  const uuidsById = groupUuidsById(storeReports);
  const tombstones = new Set(recorded.filter(({ lifecycle }) => lifecycle === "tombstone").map(({ uuid }) => uuid));
  const conflicts: string[] = [];
  const reporting = storeReports.map(({ store, held, led }): PlannedStore => {
    const incarnation = Math.max(store.incarnation, newest.get(store.uuid) ?? 0);
    const sameId = storeReports.filter((other) => other.store.storeId === store.storeId && other.store !== store);
    const isEmpty = held.length === 0;
    const hasDuplicateId = [...(uuidsById.get(store.storeId) ?? [])].some((uuid) => uuid !== store.uuid);
    const isOld = incarnation > store.incarnation;
    let problem = isOld ? `its disk is stale: incarnation ${store.incarnation}, others have seen ${incarnation}` : "";
    if (tombstones.has(store.uuid)) problem = "it was removed from the cluster for good";
    else if (isEmpty && hasDuplicateId) problem = DUPLICATE_ID;
    const conflicting = sameId.find((other) => !isEmpty && other.held.length > 0 && other.store.uuid > store.uuid);
    if (conflicting !== undefined) {
      const names = `${store.name} (${store.address}) and ${conflicting.store.name} (${conflicting.store.address})`;
      conflicts.push(`${names} both hold data as store ${store.storeId}: stop the one that does not belong here`);
    }
    const counts = { peers: held.length, leaders: led.size };
    return {
      store: { ...store, incarnation },
      hasReported: true,
      ...counts,
      problem,
      isAccepted: problem === "" || isOld,
    };
  });
  const present = new Set(
    reporting.filter(({ problem }) => problem !== DUPLICATE_ID).map(({ store }) => store.storeId),
  );
  const disconnected = disconnectedStores(storeReports, recorded, tombstones).filter(
    ({ store }) => !present.has(store.storeId),
  );
  return { stores: [...reporting, ...disconnected].sort(byId), conflicts };
}

const DUPLICATE_ID =
  "its id was allocated twice and it holds nothing: delete its directory, and it comes back as a new store";

/** The uuids reported for each store id. An id that was allocated twice has several. */
function groupUuidsById(storeReports: readonly StoreReport[]): ReadonlyMap<number, ReadonlySet<string>> {
  const uuidsById = new Map<number, Set<string>>();
  for (const { storeId, uuid } of storeReports.flatMap(({ store, knownStores }) => [store, ...knownStores])) {
    uuidsById.getOrInsert(storeId, new Set()).add(uuid);
  }
  return uuidsById;
}

/** Whether any report lists a store that has not reported itself. */
function listsDisconnectedStore(storeReports: readonly StoreReport[]): boolean {
  const present = new Set(storeReports.map(({ store }) => store.uuid));
  return storeReports.some(({ knownStores }) => knownStores.some(({ uuid }) => !present.has(uuid)));
}

const byId = (a: PlannedStore, b: PlannedStore): number => a.store.storeId - b.store.storeId;

function newestIncarnations(storeReports: readonly StoreReport[]): ReadonlyMap<string, number> {
  const newest = new Map<string, number>();
  for (const { uuid, incarnation } of storeReports.flatMap(({ knownStores }) => knownStores)) {
    newest.set(uuid, Math.max(incarnation, newest.get(uuid) ?? 0));
  }
  return newest;
}

/**
 * Disconnected stores that others know. A store that missed a removal still lists the removed store, so one that most
 * do not know is accepted only if a region has a peer there. PD's own records may be stale, and count only if no store
 * lists any.
 */
function disconnectedStores(
  storeReports: readonly StoreReport[],
  recorded: readonly StoreView[],
  tombstones: ReadonlySet<string>,
): readonly PlannedStore[] {
  const storeLists = storeReports.map(({ knownStores }) => knownStores).filter((knownStores) => knownStores.length > 0);
  const found = new Map<string, { store: StoreIdentity; count: number }>();
  for (const store of storeLists.length === 0 ? recorded : storeLists.flat()) {
    if (tombstones.has(store.uuid)) continue;
    const before = found.get(store.uuid);
    const isNewer = before === undefined || store.incarnation > before.store.incarnation;
    found.set(store.uuid, { store: isNewer ? store : before.store, count: (before?.count ?? 0) + 1 });
  }
  const byWeight = [...found.values()].sort((a, b) => b.count - a.count);
  const firstOfId = new Map(byWeight.toReversed().map((one) => [one.store.storeId, one]));
  return [...firstOfId.values()].map(({ store, count }) => ({
    store,
    hasReported: false,
    peers: 0,
    leaders: 0,
    problem: "",
    isAccepted: storeLists.length === 0 || count * 2 > storeReports.length,
  }));
}

/**
 * Picks each region's newest descriptor. An overlap is a conflict: either a region belongs to another cluster, or its
 * newest report is missing.
 */
function chooseRegions(storeReports: readonly StoreReport[]): { regions: RegionDescriptor[]; conflicts: string[] } {
  const newest = new Map<number, RegionDescriptor>();
  for (const region of storeReports.flatMap(({ led }) => [...led.values()])) {
    const before = newest.get(region.regionId);
    if (before === undefined || isNewer(region, before)) newest.set(region.regionId, region);
  }
  const map = new RegionMap();
  const conflicts: string[] = [];
  for (const region of [...newest.values()].sort((a, b) => b.version - a.version || a.regionId - b.regionId)) {
    const outcome = map.put(region);
    if (outcome.kind !== "stale" || wasMerged(region, outcome.by, storeReports)) continue;
    const [own, other] = [region, outcome.by].map((one) => `${describeRegion(one)} on store ${storesOf(one)}`);
    conflicts.push(
      `${own ?? ""} and ${other ?? ""} hold the same keys: stop the stores of the one that does not belong here`,
    );
  }
  return { regions: map.scan("", "", map.size).flatMap(({ regionId }) => newest.get(regionId) ?? []), conflicts };
}

/** Stores finish a merge without PD, and the source's last report remains until its store's next full heartbeat. */
function wasMerged(source: RegionDescriptor, by: RegionDescriptor, storeReports: readonly StoreReport[]): boolean {
  const isPair = ({ merges }: StoreReport) =>
    merges?.get(source.regionId) === by.regionId || merges?.get(by.regionId) === source.regionId;
  return by.version > source.version && rangeCovers(by, source) && storeReports.some(isPair);
}

/**
 * Finds stores with data that no report places in the same cluster. An empty PD reuses ids, so a store that
 * bootstrapped a new cluster with it may have a real store's ids; only uuids distinguish them.
 */
export function findUnrelatedStores(storeReports: readonly StoreReport[]): string[] {
  const withData = storeReports.filter(({ held }) => held.some(({ confVer }) => confVer > 0));
  const storeLists = withData.map(({ store, knownStores }) => new Set([store, ...knownStores].map(({ uuid }) => uuid)));
  // A store whose version does not report its known stores proves nothing.
  const stores = withData.filter(({ knownStores }) => knownStores.length > 0).map(({ store }) => store);
  for (const one of stores) {
    const others = stores.filter(({ uuid }) => !storeLists.some((list) => list.has(uuid) && list.has(one.uuid)));
    if (others.length === 0) continue;
    const names = others.map(({ name }) => name).join(", ");
    return [
      `${one.name} and ${names} hold data and have never heard of each other: stop those that do not belong here`,
    ];
  }
  return [];
}

/**
 * Reports leaderless regions as conflicts. It is called when regions with leaders cover all keys, so a leaderless
 * region overlaps one of them, and may be the one with the real data.
 */
function coveredRegions(storeReports: readonly StoreReport[]): string[] {
  const ledIds = new Set(storeReports.flatMap(({ led }) => [...led.keys()]));
  return storeReports.flatMap(({ store, held }) => {
    const leaderless = held.find(({ regionId, confVer }) => confVer > 0 && !ledIds.has(regionId));
    if (leaderless === undefined) return [];
    return `${store.name} holds region ${leaderless.regionId}, which has no leader now, and other regions claim all keys: ask again, or stop the stores that do not belong here`;
  });
}

const isNewer = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  a.version > b.version || (a.version === b.version && a.confVer > b.confVer);
const storesOf = ({ peers }: RegionDescriptor): string => peers.map(({ storeId }) => storeId).join(", ");

function usualReplicas(regions: readonly RegionDescriptor[]): number {
  const counts = new Map<number, number>();
  for (const { length } of regions.map(votersOf)) counts.set(length, (counts.get(length) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1])[0]?.[0] ?? 0;
}

function findGaps(regions: readonly RegionDescriptor[]): { startKey: string; endKey: string }[] {
  const gaps: { startKey: string; endKey: string }[] = [];
  let covered = "";
  for (const { startKey, endKey } of regions) {
    if (startKey !== covered) gaps.push({ startKey: covered, endKey: startKey });
    covered = endKey;
  }
  if (regions.length === 0 || covered !== "") gaps.push({ startKey: covered, endKey: "" });
  return gaps;
}

function highestId(storeReports: readonly StoreReport[], stores: readonly PlannedStore[]): number {
  let highest = 0;
  const observe = (id: number): void => void (highest = Math.max(highest, id));
  for (const { store } of stores) observe(store.storeId);
  for (const { held, led, knownStores } of storeReports) {
    for (const { storeId } of knownStores) observe(storeId);
    for (const { regionId, peerId, confVer } of held) if (confVer > 0) observe(Math.max(regionId, peerId));
    for (const { regionId, peers } of led.values()) for (const { peerId } of peers) observe(Math.max(regionId, peerId));
  }
  // Any raft message creates an uninitialized peer with the id that it names. Ignore implausibly high ids, which could
  // exhaust the id space.
  const limit = highest + ID_MARGIN;
  for (const { regionId, peerId } of storeReports.flatMap(({ held }) => held)) {
    const id = Math.max(regionId, peerId);
    if (id < limit) observe(id);
  }
  return highest;
}
