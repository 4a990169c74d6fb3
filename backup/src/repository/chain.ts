/**
 * Lists the points of a chain (a base backup and its increments), and finds lost manifests through their heads and
 * commit markers. It needs no encryption key.
 *
 * A segment is the part of a chain that one agent process wrote, with manifests numbered from 0. The agent stores a
 * head after the first manifest, and a commit marker after each later one. So a manifest without its marker is valid,
 * whereas a marker without its manifest, or a gap in the numbers, is damage.
 */
import type { RheaError } from "@rhea/common";
import type { ObjectStore } from "../objects/object-store.js";
import { corruptObject } from "../objects/object-header.js";
import {
  PACK_SIZE,
  commitName,
  headName,
  isPackName,
  manifestPrefix,
  packName,
  parseChain,
  parseCommitName,
  parseHeadName,
  parseManifestName,
  timeOf,
  type ManifestEntry,
  type SegmentId,
} from "./names.js";
import { getStored, readPack } from "./packs.js";
import { mapConcurrently } from "./read-ahead.js";
import { missing, undefinedIfUnreadable } from "./read-blocks.js";

/** Points between these times may have been lost. */
interface Damage {
  readonly fromMs: number;
  readonly toMs: number;
  readonly error: RheaError;
}

export interface Chain extends Readonly<ReturnType<typeof parseChain>> {
  readonly name: string;
  /** Oldest first. Includes a manifest that is missing although a head or commit marker names it. */
  readonly entries: ManifestEntry[];
  readonly heads: string[];
  readonly damage: Damage[];
}

export function byTime(a: ManifestEntry, b: ManifestEntry): number {
  return a.timeMs - b.timeMs;
}

interface Segment {
  readonly id: SegmentId;
  /** The name of a manifest that was stored: the first, or the last if release 36656d43 wrote the segment. */
  readonly head: string | undefined;
  readonly entries: ManifestEntry[];
}

/** The segments that have a head, in chains whose names begin with `prefix`. */
export async function listHeads(store: ObjectStore, prefix = ""): Promise<SegmentId[]> {
  const ids: SegmentId[] = [];
  for await (const { name } of store.list(`heads/${prefix}`)) {
    const id = parseHeadName(name);
    if (id !== undefined) ids.push(id);
  }
  return ids;
}

/**
 * A segment's last manifest, which is never packed. It bisects by thousands, so a segment of any length takes only a
 * few requests.
 */
export async function findLastEntry(store: ObjectStore, id: SegmentId): Promise<ManifestEntry | undefined> {
  const lastWith = async (prefix: string) => {
    let last = "";
    for await (const { name } of store.list(prefix)) if (isPackName(name) || parseManifestName(name)) last = name;
    return last;
  };
  let [present, absent] = [0, Infinity];
  while (absent > present + 1) {
    const thousands = Math.min(2 * present + 1, Math.floor((present + absent) / 2));
    if ((await lastWith(manifestPrefix(id, thousands * 1_000).slice(0, -"00-".length))) === "") absent = thousands;
    else present = thousands;
  }
  return parseManifestName(await lastWith(manifestPrefix(id, present * 1_000).slice(0, -"000-".length)));
}

/** A segment's manifests from `first` on, with one request for each hundred. */
export async function listSegmentFrom(store: ObjectStore, first: ManifestEntry): Promise<ManifestEntry[]> {
  const entries: ManifestEntry[] = [];
  for (let index = first.index - (first.index % PACK_SIZE); ; index += PACK_SIZE) {
    const names = new Set<string>();
    for await (const { name } of store.list(manifestPrefix(first, index).slice(0, -"00-".length)))
      for (const each of isPackName(name) ? ((await readPack(store, name))?.keys() ?? []) : [name]) names.add(each);
    entries.push(...[...names].sort().flatMap((name) => parseManifestName(name) ?? []));
    if (entries.at(-1)?.index !== index + PACK_SIZE - 1) return entries.filter((entry) => entry.index >= first.index);
  }
}

/** The names of loose and packed manifests, in order. Those of a damaged pack count as missing. */
async function listManifests(store: ObjectStore, chain: string): Promise<string[]> {
  const names: string[] = [];
  const packs = new Set<string>();
  let previous: ManifestEntry | undefined;
  for await (const { name } of store.list(`manifests/${chain}/`)) {
    const entry = parseManifestName(name);
    if (entry === undefined) {
      if (isPackName(name)) packs.add(name);
      continue;
    }
    // A listing can miss both a manifest and its pack, if the agent packs it meanwhile.
    let absent = previous?.segment === entry.segment ? previous.index + 1 : 0;
    for (; absent < entry.index; absent += PACK_SIZE - (absent % PACK_SIZE))
      packs.add(packName(manifestPrefix(entry, absent)));
    names.push(name);
    previous = entry;
  }
  for (const pack of packs) names.push(...((await readPack(store, pack).catch(undefinedIfUnreadable))?.keys() ?? []));
  return packs.size === 0 ? names : [...new Set(names)].sort();
}

async function listSegments(store: ObjectStore, chain: string, ids: readonly SegmentId[]): Promise<Segment[]> {
  // Heads are read first, so that a running agent's head is never ahead of the listing.
  const segments = new Map(
    await mapConcurrently(ids, async (id): Promise<[string, Segment]> => {
      return [id.segment, { id, head: (await store.get(headName(id)))?.toString(), entries: [] }];
    }),
  );
  for (const name of await listManifests(store, chain)) {
    const entry = parseManifestName(name);
    if (entry === undefined) continue;
    const segment = segments.get(entry.segment);
    if (segment === undefined) segments.set(entry.segment, { id: entry, head: undefined, entries: [entry] });
    else segment.entries.push({ ...entry, chain, segment: segment.id.segment });
  }
  return [...segments.values()];
}

/** The manifests whose names begin with `prefix` and that have a commit marker, whether or not they still exist. */
export async function listCommitted(store: ObjectStore, prefix: string): Promise<ManifestEntry[]> {
  const entries: ManifestEntry[] = [];
  for await (const { name } of store.list(commitName(prefix))) {
    const entry = parseCommitName(name);
    if (entry !== undefined) entries.push(entry);
  }
  return entries;
}

/** The segment's last committed manifest, if its newest manifests are lost. No other object refers to those. */
async function findLostTail(store: ObjectStore, { id, entries }: Segment): Promise<ManifestEntry | undefined> {
  const index = (entries.at(-1)?.index ?? 0) + 1;
  // Packing leaves only the first marker of each group.
  const prefix = store.usesInodes === true ? `manifests/${id.chain}/${id.segment}/` : manifestPrefix(id, index);
  const next = (await listCommitted(store, prefix)).find((entry) => entry.index >= index);
  // A running agent may have stored it since the listing.
  if (next === undefined || (await getStored(store, next.name).catch(undefinedIfUnreadable)) !== undefined)
    return undefined;
  return (await listCommitted(store, `manifests/${id.chain}/${id.segment}/`)).at(-1);
}

function addSegment(chain: Chain, { id, head, entries }: Segment, lostTail: ManifestEntry | undefined): void {
  let lost = lostTail;
  let previous = { index: -1, timeMs: timeOf(id.segment) - 1 };
  if (head !== undefined) {
    chain.heads.push(headName(id));
    const named = parseManifestName(head);
    const last = entries.at(-1) ?? previous;
    if (named === undefined || headName(named) !== headName(id)) {
      const error = corruptObject(
        headName(id),
        "is damaged, so newer points may be missing: delete it to use those that exist",
      );
      chain.damage.push({ fromMs: last.timeMs + 1, toMs: Infinity, error });
    } else if (named.index > last.index) lost ??= named;
  }
  if (lost !== undefined) {
    entries.push(lost);
    chain.damage.push({ fromMs: lost.timeMs, toMs: lost.timeMs, error: missing(lost.name) });
  }
  for (const entry of entries) {
    if (entry.index > previous.index + 1) {
      const error = missing(`${manifestPrefix(id, previous.index + 1)}*`);
      chain.damage.push({ fromMs: previous.timeMs + 1, toMs: entry.timeMs - 1, error });
    }
    chain.entries.push(entry);
    previous = entry;
  }
}

/** `heads` saves a request if the caller has listed them. */
export async function loadChain(store: ObjectStore, name: string, heads?: readonly SegmentId[]): Promise<Chain> {
  const segments = await listSegments(store, name, heads ?? (await listHeads(store, `${name}/`)));
  const lostTails = await mapConcurrently(segments, (segment) => findLostTail(store, segment));
  const chain: Chain = { name, ...parseChain(name), entries: [], heads: [], damage: [] };
  for (const [at, segment] of segments.entries()) addSegment(chain, segment, lostTails[at]);
  chain.entries.sort(byTime);
  return chain;
}
