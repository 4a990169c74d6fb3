/**
 * Lists a repository's chains (a base backup and its increments) from object names and heads, the pointers to each writer's latest manifest. It needs no
 * encryption key.
 */
import type { RheaError } from "@rhea/common";
import type { ObjectStore } from "../objects/object-store.js";
import { corruptObject } from "../objects/object-header.js";
import {
  headName,
  manifestPrefix,
  parseChain,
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
  /** Oldest first. Includes a manifest that is missing although a head names it. */
  readonly entries: ManifestEntry[];
  readonly heads: string[];
  readonly damage: Damage[];
}

function byTime(a: ManifestEntry, b: ManifestEntry): number {
  return a.timeMs - b.timeMs;
}

interface Segment {
  readonly id: SegmentId;
  /** The name of a manifest that was stored, usually the last. Without it, losing the newest manifests would go unnoticed. */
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

function addSegment(chain: Chain, { id, head, entries }: Segment): void {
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
    } else if (named.index > last.index) {
      entries.push(named);
      chain.damage.push({ fromMs: named.timeMs, toMs: named.timeMs, error: missing(named.name) });
    }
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
  for (const segment of await listSegments(store, prefix)) {
    const name = segment.id.chain;
    const chain = chains.get(name) ?? { name, ...parseChain(name), entries: [], heads: [], damage: [] };
    chains.set(name, chain);
    addSegment(chain, segment);
  }
  for (const { entries } of chains.values()) entries.sort(byTime);
  return [...chains.values()].sort((a, b) => a.startMs - b.startMs);
}

/** The points of all `chains`, oldest first. */
export function entriesOf(chains: readonly Chain[]): ManifestEntry[] {
  return chains.flatMap(({ entries }) => entries).sort(byTime);
}
