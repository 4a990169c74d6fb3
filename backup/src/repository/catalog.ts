/**
 * Lists a repository's chains (a base backup and its increments) without keeping their points, of which a month has
 * half a million. A finished chain has a stored summary, and any other is listed. It needs no encryption key.
 */
import { createObject } from "../objects/create-object.js";
import { objectCodec } from "../objects/object-codec.js";
import { listFolders, type ObjectStore } from "../objects/object-store.js";
import { byTime, loadChain, type Chain } from "./chain.js";
import { isChainName, parseChain, parseHeadName, parseManifestName, summaryName } from "./names.js";
import type { ManifestEntry, SegmentId } from "./names.js";
import { CONCURRENT_REQUESTS, mapConcurrently, readAhead } from "./read-ahead.js";
import { missing, undefinedIfUnreadable } from "./read-blocks.js";

/** A restore needs the chain of its point, and the newest. */
const CACHED_CHAINS = 2;

export interface ChainSummary extends Omit<Chain, "entries" | "heads"> {
  /** The first and last point, and the first and last complete one, oldest first. */
  readonly bounds: readonly ManifestEntry[];
  readonly pointCount: number;
  readonly completeCount: number;
  readonly headCount: number;
  /** If so, the chain was not listed, and only `load` finds its damage. */
  readonly isStored: boolean;
  /** Lists the chain's points. To bound memory, callers hold one chain at a time. */
  readonly load: () => Promise<Chain>;
}

/** Stored as JSON. `bounds` has the names of manifests. */
interface StoredSummary extends Pick<ChainSummary, "pointCount" | "completeCount"> {
  readonly bounds: readonly string[];
}

export const startOf = ({ bounds }: ChainSummary): number => bounds[0]?.timeMs ?? Infinity;
export const endOf = ({ bounds }: ChainSummary): number => bounds.at(-1)?.timeMs ?? 0;

/** The bounds of all `chains`, oldest first. */
export function boundsOf(chains: readonly ChainSummary[]): ManifestEntry[] {
  return chains.flatMap(({ bounds }) => bounds).sort(byTime);
}

/** The chains that have a point up to `limitMs`, ordered by how late that point can be, latest first. */
export function chainsUpTo(chains: readonly ChainSummary[], limitMs: number): ChainSummary[] {
  return chains
    .filter((chain) => startOf(chain) <= limitMs)
    .sort((a, b) => endOf(b) - endOf(a) || b.startMs - a.startMs);
}

/** Loads the chain of `entry`, which must be one of `chains`. */
export async function chainOf(chains: readonly ChainSummary[], entry: ManifestEntry): Promise<Chain> {
  const chain = chains.find(({ name }) => name === entry.chain);
  if (chain === undefined) throw missing(entry.name);
  return chain.load();
}

/** The chain must be undamaged, and no process may still be writing it. */
export async function storeSummary(store: ObjectStore, chain: ChainSummary): Promise<void> {
  const { pointCount, completeCount } = chain;
  const summary: StoredSummary = { bounds: chain.bounds.map(({ name }) => name), pointCount, completeCount };
  const name = summaryName(chain.name, chain.headCount);
  await createObject(store, name, await objectCodec().encode(name, Buffer.from(JSON.stringify(summary))));
}

/** Undefined if it is missing or damaged, which only costs a listing. */
async function readSummary(
  store: ObjectStore,
  name: string,
  headCount: number,
): Promise<Omit<ChainSummary, "load"> | undefined> {
  const object = summaryName(name, headCount);
  const stored = await store.get(object);
  const content = stored && (await objectCodec().decode(object, stored).catch(undefinedIfUnreadable));
  if (content === undefined) return undefined;
  const summary = JSON.parse(content.toString()) as StoredSummary;
  const bounds = summary.bounds.flatMap((each) => parseManifestName(each) ?? []);
  return { ...summary, ...parseChain(name), name, bounds, headCount, damage: [], isStored: true };
}

function summarize({ entries, heads, ...chain }: Chain): Omit<ChainSummary, "load"> {
  const complete = entries.filter(({ isComplete }) => isComplete);
  const bounds = [...new Set([entries[0], complete[0], complete.at(-1), entries.at(-1)])].flatMap((each) => each ?? []);
  const counts = { pointCount: entries.length, completeCount: complete.length, headCount: heads.length };
  return { ...chain, ...counts, bounds, isStored: false };
}

function cachingLoader(store: ObjectStore, heads: ReadonlyMap<string, SegmentId[]>): (name: string) => Promise<Chain> {
  let recent: Chain[] = [];
  return async (name) => {
    const chain = recent.find((each) => each.name === name) ?? (await loadChain(store, name, heads.get(name) ?? []));
    recent = [chain, ...recent.filter((each) => each !== chain)].slice(0, CACHED_CHAINS);
    return chain;
  };
}

/** Oldest first. */
export async function listChains(store: ObjectStore, clusterId?: number): Promise<ChainSummary[]> {
  const prefix = clusterId === undefined ? "" : `${clusterId}-`;
  const headsByChain = new Map<string, SegmentId[]>();
  const otherNames = new Set<string>();
  for await (const { name } of store.list(`heads/${prefix}`)) {
    const id = parseHeadName(name);
    if (id === undefined) otherNames.add(name);
    else headsByChain.set(id.chain, [...(headsByChain.get(id.chain) ?? []), id]);
  }
  // A chain is valid without its heads.
  const folders = (await listFolders(store, "manifests/")).filter(
    (name) => name.startsWith(prefix) && isChainName(name),
  );
  const names = [...new Set([...headsByChain.keys(), ...folders])];
  names.sort((a, b) => parseChain(a).startMs - parseChain(b).startMs);
  const found = await mapConcurrently(names, async (name) => {
    const headCount = headsByChain.get(name)?.length ?? 0;
    const hasSummary = otherNames.has(summaryName(name, headCount));
    return { name, stored: hasSummary ? await readSummary(store, name, headCount) : undefined };
  });
  const load = cachingLoader(store, headsByChain);
  // Caching a chain that is evicted at once would only make the heap grow.
  const loadOnce = (name: string): Promise<Chain> =>
    names.includes(name, -CACHED_CHAINS) ? load(name) : loadChain(store, name, headsByChain.get(name) ?? []);
  const summaries = readAhead(
    found,
    CONCURRENT_REQUESTS,
    async ({ name, stored }) => ({ ...(stored ?? summarize(await loadOnce(name))), load: () => load(name) }),
    ({ name }) => (parseChain(name).isOnce ? 1 : CONCURRENT_REQUESTS),
  );
  const chains: ChainSummary[] = [];
  for await (const chain of summaries) if (chain.pointCount + chain.headCount > 0) chains.push(chain);
  return chains;
}
