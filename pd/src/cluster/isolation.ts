/**
 * Failure domains, and the hard rule that no two voters of a region share one at the isolation level
 * (docs/internals/pd.md). Pure.
 */
import { isSameDomain, labelNames } from "@rhea/proto";
import type { ClusterView } from "./cluster.js";
import { isVoter, votersOf, type RegionDescriptor } from "./region.js";
import type { ClusterSettings } from "./settings.js";
import { storeHealth, type StoreView } from "./store.js";

const parsed = new WeakMap<ClusterSettings, readonly string[]>();

/** The labels that identify failure domains, widest first. */
export function locationLabelsOf(settings: ClusterSettings): readonly string[] {
  return parsed.getOrInsertComputed(settings, () => labelNames(settings.locationLabels));
}

const shareDomain = (one: StoreView, other: StoreView, settings: ClusterSettings): boolean =>
  isSameDomain(one.labels, other.labels, locationLabelsOf(settings), settings.isolationLevel);

/**
 * Finds a store in the same failure domain as `store` that has another voter of the region. Leaving voters are ignored.
 */
export function voterInSameDomain(
  region: RegionDescriptor,
  store: StoreView,
  leavingPeerIds: readonly number[],
  { stores, settings }: ClusterView,
): StoreView | undefined {
  if (settings.isolationLevel === "") return undefined;
  for (const peer of region.peers) {
    if (!isVoter(peer) || peer.storeId === store.storeId || leavingPeerIds.includes(peer.peerId)) continue;
    const other = stores.get(peer.storeId);
    if (other !== undefined && shareDomain(store, other, settings)) return other;
  }
  return undefined;
}

/**
 * Why the isolation level allows no new voter of the region on the store ("store 4 is ..."), or undefined if it does.
 */
export function isolationRefusal(
  region: RegionDescriptor,
  storeId: number,
  leavingPeerIds: readonly number[],
  view: ClusterView,
): string | undefined {
  const level = view.settings.isolationLevel;
  const store = level === "" ? undefined : view.stores.get(storeId);
  if (store === undefined) return undefined;
  const value = store.labels[level];
  if (value === undefined) return `without the label ${level}, which the isolation level needs`;
  const other = voterInSameDomain(region, store, leavingPeerIds, view);
  return other && `in ${level} ${value} with the voter on store ${other.storeId}, which the isolation level forbids`;
}

/**
 * Explains why the remaining stores span too few failure domains for a region's voters. Empty if they span enough, or
 * no isolation level is set.
 */
export function domainShortage({ stores, settings }: ClusterView, nowMs: number): string {
  const { isolationLevel: level, replicas } = settings;
  if (level === "") return "";
  const distinct: StoreView[] = [];
  let unlabelled = 0;
  for (const store of stores.all()) {
    if (store.lifecycle !== "up" || storeHealth(store, nowMs, settings) !== "up") continue;
    if (store.labels[level] === undefined) unlabelled++;
    else if (!distinct.some((other) => shareDomain(store, other, settings))) distinct.push(store);
    if (distinct.length >= replicas) return "";
  }
  const names = distinct.length === 0 ? "" : ` (${distinct.map(({ labels }) => labels[level]).join(", ")})`;
  const lacking = unlabelled === 0 ? "" : `, and ${unlabelled} lack the label`;
  const labelling = unlabelled === 0 ? "" : `label them (--labels ${level}=NAME), `;
  return (
    `isolation level ${level}: ${replicas} voters need a ${level} each, live stores are in ${distinct.length}${names}${lacking}: ` +
    `${labelling}add a store in another ${level}, or lower the isolation level`
  );
}

/**
 * Describes how a region violates the isolation level, or why that level blocks its repair. Empty if neither is the
 * case. `lacksVoter` says that the region is short of a live voter.
 */
export function isolationProblem(
  region: RegionDescriptor,
  lacksVoter: boolean,
  view: ClusterView,
  nowMs: number,
): string {
  const level = view.settings.isolationLevel;
  if (level === "") return "";
  for (const { storeId } of votersOf(region)) {
    const store = view.stores.get(storeId);
    const other = store && voterInSameDomain(region, store, [], view);
    // During a move, a voter and its replacement may briefly share a domain.
    if (other === undefined || votersOf(region).length > view.settings.replicas) continue;
    const shared = `the voters on store ${storeId} and store ${other.storeId} share ${level} ${other.labels[level] ?? ""}`;
    return [shared, domainShortage(view, nowMs)].filter((text) => text !== "").join("; ");
  }
  return lacksVoter ? domainShortage(view, nowMs) : "";
}
