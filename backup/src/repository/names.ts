/**
 * Object names. They carry what listing and retention need, and sort by time within a cluster. A name that does not
 * parse here is never deleted.
 *
 * The names are a stored format. Other modules also build listing prefixes from this layout, and `findLastEntry` relies
 * on the index being zero-padded decimal.
 */
import type { Rng } from "@rhea/common";

const TIME = String.raw`\d{8}T\d{9}Z`;
const SEGMENT = `${TIME}-[0-9a-f]{8}`;
const CHAIN = String.raw`\d{1,16}-${SEGMENT}(?:-once)?`;
const MANIFEST = new RegExp(String.raw`^manifests/(${CHAIN})/(${SEGMENT})/(\d{10})-(${TIME})-(complete|partial)$`);
const HEAD = new RegExp(`^heads/(${CHAIN})/(${SEGMENT})$`);
const DATA = new RegExp(String.raw`^data/(${CHAIN})/${SEGMENT}-\d{10}$`);
const PACK = new RegExp(String.raw`^(?:manifests/${CHAIN}/${SEGMENT}/|data/${CHAIN}/${SEGMENT}-)\d{8}\.pack$`);
const SUMMARY = new RegExp(String.raw`^heads/(${CHAIN})/summary-\d+$`);
const WHOLE_CHAIN = new RegExp(`^${CHAIN}$`);

/** A pack is for the objects whose numbers differ only in the last two digits. */
export const PACK_SIZE = 100;

/** A chain is a base and its increments. A segment is the part of a chain that one agent process wrote. */
export interface SegmentId {
  readonly chain: string;
  readonly segment: string;
}

export interface ManifestEntry extends SegmentId {
  readonly name: string;
  /** Counts from 0 in each segment. */
  readonly index: number;
  readonly timeMs: number;
  readonly isComplete: boolean;
}

export function rfc3339(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

const compactTime = (timeMs: number): string => rfc3339(timeMs).replace(/[-:.]/g, "");
const padded = (index: number): string => String(index).padStart(10, "0");

/** The time with which a segment's or a point's id begins. */
export function timeOf(id: string): number {
  return Date.parse(id.replace(/^(....)(..)(..)T(..)(..)(..)(...)Z.*/, "$1-$2-$3T$4:$5:$6.$7Z"));
}

export function newSegment(timeMs: number, rng: Pick<Rng, "bytes">): string {
  return `${compactTime(timeMs)}-${rng.bytes(4).toString("hex")}`;
}

export function chainName(clusterId: number, baseSegment: string, isOnce: boolean): string {
  return `${clusterId}-${baseSegment}${isOnce ? "-once" : ""}`;
}

export function parseChain(chain: string): {
  clusterId: number;
  baseSegment: string;
  startMs: number;
  isOnce: boolean;
} {
  const [cluster, time = "", random = "", once] = chain.split("-");
  return {
    clusterId: Number(cluster),
    baseSegment: `${time}-${random}`,
    startMs: timeOf(time),
    isOnce: once !== undefined,
  };
}

/**
 * PD stores this id after a restore. `findOrigin` finds the segment by its random suffix, and `parseTime` accepts it as
 * a time, each with its own pattern.
 */
export function pointId({ timeMs, segment }: ManifestEntry): string {
  return `${compactTime(timeMs)}-${segment.slice(-8)}`;
}

export function manifestPrefix({ chain, segment }: SegmentId, index: number): string {
  return `manifests/${chain}/${segment}/${padded(index)}-`;
}

export function manifestEntry(id: SegmentId, index: number, timeMs: number, isComplete: boolean): ManifestEntry {
  const name = `${manifestPrefix(id, index)}${compactTime(timeMs)}-${isComplete ? "complete" : "partial"}`;
  return { chain: id.chain, segment: id.segment, name, index, timeMs, isComplete };
}

export function parseManifestName(name: string): ManifestEntry | undefined {
  const [, chain, segment = "", index, time = "", kind] = MANIFEST.exec(name) ?? [];
  const timeMs = timeOf(time);
  if (chain === undefined || Number.isNaN(timeMs)) return undefined;
  return { chain, segment, name, index: Number(index), timeMs, isComplete: kind === "complete" };
}

/** For a name that this program has stored. */
export function entryNamed(name: string): ManifestEntry {
  const entry = parseManifestName(name);
  if (entry === undefined) throw new Error(`${JSON.stringify(name)} is not the name of a manifest`);
  return entry;
}

/** Whether manifest `name` is `other`, or a later one of the same segment. */
export function isAtOrAfter(name: string, other: string): boolean {
  return entryNamed(name).segment === entryNamed(other).segment && name >= other;
}

/** The commit marker of a manifest, or the prefix of the markers for a prefix of manifests. */
export function commitName(manifestName: string): string {
  return manifestName.replace(/^manifests/, "commits");
}

/** Returns the manifest that the commit marker stands for. */
export function parseCommitName(name: string): ManifestEntry | undefined {
  return parseManifestName(name.replace(/^commits/, "manifests"));
}

export function headName({ chain, segment }: SegmentId): string {
  return `heads/${chain}/${segment}`;
}

export function parseHeadName(name: string): SegmentId | undefined {
  const [, chain, segment = ""] = HEAD.exec(name) ?? [];
  return chain === undefined ? undefined : { chain, segment };
}

export function dataName({ chain, segment }: SegmentId, index: number): string {
  return `data/${chain}/${segment}-${padded(index)}`;
}

/** The pack that may hold a data object or a manifest. A manifest's prefix will do for its name. */
export function packName(name: string): string {
  return name.replace(/(?<=[/-]\d{8})\d\d(?:-[^/]*)?$/, ".pack");
}

export function isPackName(name: string): boolean {
  return PACK.test(name);
}

export function isChainName(name: string): boolean {
  return WHOLE_CHAIN.test(name);
}

/** The count makes a summary obsolete if its chain gets another segment, or when retention begins to delete it. */
export function summaryName(chain: string, headCount: number): string {
  return `heads/${chain}/summary-${headCount}`;
}

export function chainOfSummary(name: string): string | undefined {
  return SUMMARY.exec(name)?.[1];
}

export function chainOfData(name: string): string | undefined {
  return DATA.exec(name)?.[1];
}
