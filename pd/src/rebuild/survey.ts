/** What follows from the testimonies: stores, regions by newest epoch, gaps, ids above all seen, and what only a person can decide. Pure. */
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
import type { Testimony } from "./store-reports.js";

/**
 * Ids are given out from this far above the highest that anybody has seen: operations leave no trace in stores, and an id may have been given out
 * and not used yet. Also above those that PD has given out since it lost its records: they say nothing about those of before.
 */
export const ID_MARGIN = 1_000_000;

export interface SurveyedStore {
  /** With the highest incarnation that anybody has seen of it. */
  readonly store: StoreIdentity;
  /** It is connected now; else others know of it. */
  readonly isHeard: boolean;
  readonly peers: number;
  readonly leaders: number;
  /** Why it is not taken as it is; empty if it is. */
  readonly problem: string;
  /** Whether it is registered again. One with an older disk is too, so that it is refused from then on. */
  readonly isTaken: boolean;
}

export interface Survey {
  readonly stores: readonly SurveyedStore[];
  /** By their newest epoch, in key order; they never overlap. */
  readonly regions: readonly RegionDescriptor[];
  /** Ranges of which no leader reports a region. */
  readonly gaps: readonly { readonly startKey: string; readonly endKey: string }[];
  /** What contradicts itself: nothing can be rebuilt while there is any. */
  readonly conflicts: readonly string[];
  /** The least id that may be given out afterwards. */
  readonly nextId: number;
  /** The cluster has had a region, though nobody may lead one now, or all that held one are away. */
  readonly hasBegun: boolean;
  /** Voters that most regions have; 0: no region is known. */
  readonly replicas: number;
  /** The setting, as the stores were told it. */
  readonly learners: number;
  /** By store, of those that say. */
  readonly pins: ReadonlyMap<number, readonly KeyRange[]>;
  /** In force as far as any store knows. */
  readonly featureLevel: number;
}

/** Makes the survey. `recorded`: the stores that PD still has a record of; tombstones stay. `nextId`: the least id that it would give out itself. */
export function makeSurvey(testimonies: readonly Testimony[], recorded: readonly StoreView[], nextId: number): Survey {
  const { stores, conflicts } = surveyStores(testimonies, recorded);
  const trusted = new Set(
    stores.filter(({ problem, isHeard }) => problem === "" && isHeard).map((one) => one.store.uuid),
  );
  const believed = testimonies.filter(({ store }) => trusted.has(store.uuid));
  const chosen = chooseRegions(believed);
  const told = believed.flatMap(({ store, learners }) => (learners?.storeId === store.storeId ? [learners] : []));
  const gaps = findGaps(chosen.regions);
  const used = new Set(chosen.regions.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const hasBegun = testimonies.some(({ hasHistory }) => hasHistory) || knowAnother(testimonies);
  return {
    stores: stores
      .filter(({ isTaken, isHeard, store }) => isHeard || isTaken || used.has(store.storeId))
      .map((one) => ({ ...one, isTaken: one.isTaken || (one.problem === "" && used.has(one.store.storeId)) })),
    regions: chosen.regions,
    gaps,
    conflicts: [
      ...conflicts,
      ...chosen.conflicts,
      ...strangers(believed),
      ...(gaps.length === 0 ? coveredRegions(believed) : []),
    ],
    nextId: hasBegun ? Math.max(highestId(testimonies, stores), nextId) + ID_MARGIN : nextId,
    hasBegun,
    replicas: usualReplicas(chosen.regions),
    learners: Math.max(0, ...told.map(({ perRegion }) => perRegion)),
    pins: new Map(told.map((learners) => [learners.storeId, pinsFromProto(learners)])),
    featureLevel: Math.max(1, ...testimonies.map(({ featureLevel }) => featureLevel)),
  };
}

/** Whether something is missing that may still come: a store with regions is silent, or a range has no leader. */
export function isIncomplete({ stores, gaps, regions }: Survey): boolean {
  const used = new Set(regions.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const known = new Set(stores.map(({ store }) => store.storeId));
  const isSilent = stores.some(({ isHeard, store }) => !isHeard && used.has(store.storeId));
  return gaps.length > 0 || isSilent || [...used].some((storeId) => !known.has(storeId));
}

interface Claimants {
  readonly stores: readonly SurveyedStore[];
  readonly conflicts: readonly string[];
}

function surveyStores(testimonies: readonly Testimony[], recorded: readonly StoreView[]): Claimants {
  const newest = newestIncarnations(testimonies);
  const bearers = bearersOfIds(testimonies);
  const tombstones = new Set(recorded.filter(({ lifecycle }) => lifecycle === "tombstone").map(({ uuid }) => uuid));
  const conflicts: string[] = [];
  const heard = testimonies.map(({ store, held, led }): SurveyedStore => {
    const incarnation = Math.max(store.incarnation, newest.get(store.uuid) ?? 0);
    const rivals = testimonies.filter((other) => other.store.storeId === store.storeId && other.store !== store);
    const isEmpty = held.length === 0;
    const isTwin = [...(bearers.get(store.storeId) ?? [])].some((uuid) => uuid !== store.uuid);
    const isOld = incarnation > store.incarnation;
    let problem = isOld ? `its disk is stale: incarnation ${store.incarnation}, others have seen ${incarnation}` : "";
    if (tombstones.has(store.uuid)) problem = "it was removed from the cluster for good";
    else if (isEmpty && isTwin) problem = GIVEN_TWICE;
    const rival = rivals.find((other) => !isEmpty && other.held.length > 0 && other.store.uuid > store.uuid);
    if (rival !== undefined) {
      const names = `${store.name} (${store.address}) and ${rival.store.name} (${rival.store.address})`;
      conflicts.push(`${names} both hold data as store ${store.storeId}: stop the one that does not belong here`);
    }
    const counts = { peers: held.length, leaders: led.size };
    return { store: { ...store, incarnation }, isHeard: true, ...counts, problem, isTaken: problem === "" || isOld };
  });
  const present = new Set(heard.filter(({ problem }) => problem !== GIVEN_TWICE).map(({ store }) => store.storeId));
  const silent = silentStores(testimonies, recorded, tombstones).filter(({ store }) => !present.has(store.storeId));
  return { stores: [...heard, ...silent].sort(byId), conflicts };
}

const GIVEN_TWICE =
  "its id was allocated twice and it holds nothing: delete its directory, and it comes back as a new store";

/** The stores that are, or are known, under each id: more than one where it was given out twice. */
function bearersOfIds(testimonies: readonly Testimony[]): ReadonlyMap<number, ReadonlySet<string>> {
  const bearers = new Map<number, Set<string>>();
  for (const { storeId, uuid } of testimonies.flatMap(({ store, knows }) => [store, ...knows])) {
    const uuids = bearers.get(storeId) ?? new Set();
    bearers.set(storeId, uuids.add(uuid));
  }
  return bearers;
}

/** Whether a store knows one that is not here. */
function knowAnother(testimonies: readonly Testimony[]): boolean {
  const present = new Set(testimonies.map(({ store }) => store.uuid));
  return testimonies.some(({ knows }) => knows.some(({ uuid }) => !present.has(uuid)));
}

const byId = (a: SurveyedStore, b: SurveyedStore): number => a.store.storeId - b.store.storeId;

function newestIncarnations(testimonies: readonly Testimony[]): ReadonlyMap<string, number> {
  const newest = new Map<string, number>();
  for (const { uuid, incarnation } of testimonies.flatMap(({ knows }) => knows)) {
    newest.set(uuid, Math.max(incarnation, newest.get(uuid) ?? 0));
  }
  return newest;
}

/**
 * Stores that others know of. Who was away when a store was removed still has it in its book, so one that most do not know is taken only if a region
 * names it. What PD still has of them counts only where nobody has a book: it may be old, or of stores that came when it knew nothing.
 */
function silentStores(
  testimonies: readonly Testimony[],
  recorded: readonly StoreView[],
  tombstones: ReadonlySet<string>,
): readonly SurveyedStore[] {
  const books = testimonies.map(({ knows }) => knows).filter((knows) => knows.length > 0);
  const found = new Map<string, { store: StoreIdentity; count: number }>();
  for (const store of books.length === 0 ? recorded : books.flat()) {
    if (tombstones.has(store.uuid)) continue;
    const before = found.get(store.uuid);
    const isNewer = before === undefined || store.incarnation > before.store.incarnation;
    found.set(store.uuid, { store: isNewer ? store : before.store, count: (before?.count ?? 0) + 1 });
  }
  const byWeight = [...found.values()].sort((a, b) => b.count - a.count);
  const firstOfId = new Map(byWeight.toReversed().map((one) => [one.store.storeId, one]));
  return [...firstOfId.values()].map(({ store, count }) => ({
    store,
    isHeard: false,
    peers: 0,
    leaders: 0,
    problem: "",
    isTaken: books.length === 0 || count * 2 > testimonies.length,
  }));
}

/**
 * Takes the newest word of each region. Regions cover each other's keys only where one of them does not belong here, or where the newest word of one
 * is missing: that nobody can decide from here.
 */
function chooseRegions(testimonies: readonly Testimony[]): { regions: RegionDescriptor[]; conflicts: string[] } {
  const newest = new Map<number, RegionDescriptor>();
  for (const region of testimonies.flatMap(({ led }) => [...led.values()])) {
    const before = newest.get(region.regionId);
    if (before === undefined || isNewer(region, before)) newest.set(region.regionId, region);
  }
  const map = new RegionMap();
  const conflicts: string[] = [];
  for (const region of [...newest.values()].sort((a, b) => b.version - a.version || a.regionId - b.regionId)) {
    const outcome = map.put(region);
    if (outcome.kind !== "stale" || wasTakenIn(region, outcome.by, testimonies)) continue;
    const [own, other] = [region, outcome.by].map((one) => `${describeRegion(one)} on store ${storesOf(one)}`);
    conflicts.push(
      `${own ?? ""} and ${other ?? ""} hold the same keys: stop the stores of the one that does not belong here`,
    );
  }
  return { regions: map.scan("", "", map.size).flatMap(({ regionId }) => newest.get(regionId) ?? []), conflicts };
}

/** Stores finish a merge without PD, and the last word of the source's leader stands until its next full round. */
function wasTakenIn(source: RegionDescriptor, by: RegionDescriptor, testimonies: readonly Testimony[]): boolean {
  const isPair = ({ merges }: Testimony) =>
    merges?.get(source.regionId) === by.regionId || merges?.get(by.regionId) === source.regionId;
  return by.version > source.version && rangeCovers(by, source) && testimonies.some(isPair);
}

/**
 * Stores with data that nobody knows to be of one cluster. An empty PD gives the same ids again, so a store that began a cluster with it may have
 * the ids of a real store and of its region: only uuids tell them apart.
 */
function strangers(testimonies: readonly Testimony[]): string[] {
  const holders = testimonies.filter(({ held }) => held.some(({ confVer }) => confVer > 0));
  const books = holders.map(({ store, knows }) => new Set([store, ...knows].map(({ uuid }) => uuid)));
  // A version that does not tell whom it knows proves nothing.
  const stores = holders.filter(({ knows }) => knows.length > 0).map(({ store }) => store);
  for (const one of stores) {
    const others = stores.filter(({ uuid }) => !books.some((book) => book.has(uuid) && book.has(one.uuid)));
    if (others.length === 0) continue;
    const names = others.map(({ name }) => name).join(", ");
    return [
      `${one.name} and ${names} hold data and have never heard of each other: stop those that do not belong here`,
    ];
  }
  return [];
}

/** Where leaders cover all keys, a region that stores hold and nobody leads lies under one of theirs: it may be the one with the data. */
function coveredRegions(testimonies: readonly Testimony[]): string[] {
  const ledIds = new Set(testimonies.flatMap(({ led }) => [...led.keys()]));
  return testimonies.flatMap(({ store, held }) => {
    const unled = held.find(({ regionId, confVer }) => confVer > 0 && !ledIds.has(regionId));
    if (unled === undefined) return [];
    return `${store.name} holds region ${unled.regionId}, which has no leader now, and other regions claim all keys: ask again, or stop the stores that do not belong here`;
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

function highestId(testimonies: readonly Testimony[], stores: readonly SurveyedStore[]): number {
  let highest = 0;
  const see = (id: number): void => void (highest = Math.max(highest, id));
  for (const { store } of stores) see(store.storeId);
  for (const { held, led, knows } of testimonies) {
    for (const { storeId } of knows) see(storeId);
    for (const { regionId, peerId, confVer } of held) if (confVer > 0) see(Math.max(regionId, peerId));
    for (const { regionId, peers } of led.values()) for (const { peerId } of peers) see(Math.max(regionId, peerId));
  }
  // Any message makes a peer without state, under whatever id it names: those that PD cannot have given out must not use up the ids.
  const limit = highest + ID_MARGIN;
  for (const { regionId, peerId } of testimonies.flatMap(({ held }) => held)) {
    const id = Math.max(regionId, peerId);
    if (id < limit) see(id);
  }
  return highest;
}
