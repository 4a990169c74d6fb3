/**
 * A keyspace (a virtual etcd cluster) needs a region with exactly its key range. This file checks for that, and plans
 * the split that creates it. Pure.
 */
import { MAX_SPLIT_CHILDREN, keyspaceRange } from "@rhea/proto";
import { describeRegion, type ClusterView, type RegionView } from "../cluster/index.js";
import { PRIORITY, splitStep, type Proposal } from "../operations/index.js";

/** Each keyspace needs two split keys. */
const NAMES_PER_SPLIT = MAX_SPLIT_CHILDREN / 2;

export type KeyspacePlacement =
  /** The region has exactly its range. */
  | { readonly kind: "placed"; readonly region: RegionView }
  /** The region has its range and more. */
  | { readonly kind: "within"; readonly region: RegionView }
  /** The region ends inside its range. */
  | { readonly kind: "cut"; readonly region: RegionView }
  /** No leader has reported the range, as for a moment after a split. */
  | { readonly kind: "unknown" };

export function placementOf(name: string, { regions }: ClusterView): KeyspacePlacement {
  const { start, end } = keyspaceRange(name);
  const region = regions.find(start);
  if (region === undefined) return { kind: "unknown" };
  if (region.endKey !== "" && region.endKey < end) return { kind: "cut", region };
  return { kind: region.startKey === start && region.endKey === end ? "placed" : "within", region };
}

/**
 * Splits off some of the keyspaces that lie within a region. They are picked evenly, so that the remaining ones land in
 * different child regions, which can then split in parallel.
 */
export function planKeyspaceSplit(region: RegionView, names: readonly string[]): Proposal {
  const sorted = names.toSorted();
  const count = Math.min(sorted.length, NAMES_PER_SPLIT);
  const picked = Array.from(
    { length: count },
    (_, at) => sorted[Math.floor(((at + 0.5) * sorted.length) / count)] ?? "",
  );
  const keys = picked
    .map(keyspaceRange)
    .flatMap(({ start, end }) => [start, end])
    .filter((key) => key !== region.startKey && key !== region.endKey);
  return {
    regionId: region.regionId,
    kind: "place-keyspace",
    origin: "checker",
    priority: PRIORITY.requested,
    steps: [splitStep(keys.sort())],
    reason: `${describeRegion(region)} splits off the ${count === 1 ? "keyspace" : "keyspaces"} ${picked.join(", ")}`,
  };
}
