/**
 * Lists a repository's chains (a base backup and its increments), and finds lost manifests through their heads and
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
  commitName,
  headName,
  manifestPrefix,
  parseChain,
  parseCommitName,
  parseHeadName,
  parseManifestName,
  timeOf,
  type ManifestEntry,
  type SegmentId,
} from "./names.js";
import { mapConcurrently } from "./read-ahead.js";
import { missing } from "./read-blocks.js";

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

function byTime(a: ManifestEntry, b: ManifestEntry): number {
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

/** A segment's last manifest. It bisects by thousands, so a segment of any length takes only a few requests. */
export async function findLastEntry(store: ObjectStore, id: SegmentId): Promise<ManifestEntry | undefined> {
  const lastWith = async (prefix: string) => {
    let last: ManifestEntry | undefined;
    for await (const { name } of store.list(prefix)) last = parseManifestName(name) ?? last;
    return last;
  };
  let [present, absent] = [0, Infinity];
  while (absent > present + 1) {
    const thousands = Math.min(2 * present + 1, Math.floor((present + absent) / 2));
    if ((await lastWith(manifestPrefix(id, thousands * 1_000))) === undefined) absent = thousands;
    else present = thousands;
  }
  return lastWith(manifestPrefix(id, present * 1_000).slice(0, -"000-".length));
}

async function listSegments(store: ObjectStore, prefix: string): Promise<Iterable<Segment>> {
  const ids = await listHeads(store, prefix);
  // Heads are read first, so that a running agent's head is never ahead of the listing.
  const segments = new Map(
    await mapConcurrently(ids, async (id): Promise<[string, Segment]> => {
      return [headName(id), { id, head: (await store.get(headName(id)))?.toString(), entries: [] }];
    }),
  );
  for await (const { name } of store.list(`manifests/${prefix}`)) {
    const entry = parseManifestName(name);
    if (entry === undefined) continue;
    const segment = segments.get(headName(entry));
    if (segment === undefined) segments.set(headName(entry), { id: entry, head: undefined, entries: [entry] });
    else segment.entries.push({ ...entry, chain: segment.id.chain, segment: segment.id.segment });
  }
  return segments.values();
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
  const [next] = await listCommitted(store, manifestPrefix(id, (entries.at(-1)?.index ?? 0) + 1));
  // A running agent may have stored it since the listing.
  if (next === undefined || (await store.get(next.name)) !== undefined) return undefined;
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

/** Oldest first. `only` is a cluster's id or a chain's name. */
export async function listChains(store: ObjectStore, only?: number | string): Promise<Chain[]> {
  const prefix = only === undefined ? "" : `${only}${typeof only === "number" ? "-" : "/"}`;
  const chains = new Map<string, Chain>();
  const segments = [...(await listSegments(store, prefix))];
  const lostTails = await mapConcurrently(segments, (segment) => findLostTail(store, segment));
  for (const [at, segment] of segments.entries()) {
    const name = segment.id.chain;
    const chain = chains.get(name) ?? { name, ...parseChain(name), entries: [], heads: [], damage: [] };
    chains.set(name, chain);
    addSegment(chain, segment, lostTails[at]);
  }
  for (const { entries } of chains.values()) entries.sort(byTime);
  return [...chains.values()].sort((a, b) => a.startMs - b.startMs);
}

/** The points of all `chains`, oldest first. */
export function entriesOf(chains: readonly Chain[]): ManifestEntry[] {
  return chains.flatMap(({ entries }) => entries).sort(byTime);
}
