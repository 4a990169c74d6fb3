/** Deletes one cluster's expired chains (a base backup and its increments). It can be interrupted, and can run concurrently with other agents. */
import { entriesOf, listChains, type Chain } from "./catalog.js";
import { readManifest } from "./manifest.js";
import { chainOfData, manifestPrefix, parseChain } from "./names.js";
import { mapConcurrently } from "./read-ahead.js";
import { missing } from "./read-blocks.js";
import type { Repository } from "./restore-point.js";

/** Another process may still be writing a chain for this long after its last manifest, or after its start if it has none. */
export const WRITER_GRACE_MS = 24 * 3_600_000;

interface RetentionOptions {
  readonly clusterId: number;
  readonly nowMs: number;
  readonly retentionMs: number;
  /** The chains that the caller is writing. */
  readonly activeChains: readonly string[];
  /** The segments that the caller wrote. They need no grace period. */
  readonly ownSegments: ReadonlySet<string>;
}

/** Returns the number of deleted objects, and the time of the oldest complete point that remains. */
export async function applyRetention(
  repository: Repository,
  { clusterId, nowMs, retentionMs, activeChains, ownSegments }: RetentionOptions,
): Promise<{ deleted: number; earliestMs: number | undefined }> {
  const { store } = repository;
  const chains = await listChains(store, clusterId);
  const isRecent = (segment: string, timeMs: number): boolean =>
    nowMs - timeMs <= Math.max(retentionMs, ownSegments.has(segment) ? 0 : WRITER_GRACE_MS);
  const isStarting = (chain: string): boolean => {
    const { baseSegment, startMs } = parseChain(chain);
    return activeChains.includes(chain) || isRecent(baseSegment, startMs);
  };
  // This point serves the start of the window. If the window is empty, it is the newest complete point.
  const anchor = entriesOf(chains).findLast(({ isComplete, timeMs }) => isComplete && timeMs <= nowMs - retentionMs);
  const isRetained = ({ name, isOnce, entries }: Chain): boolean =>
    name === anchor?.chain ||
    isStarting(name) ||
    entries.some(({ segment, timeMs, isComplete }) => (isOnce && isComplete) || isRecent(segment, timeMs));
  const retained = chains.filter(isRetained);
  const retainedNames = new Set(retained.map(({ name }) => name));

  let deleted = 0;
  const deleteAll = async (names: readonly string[]): Promise<void> => {
    await mapConcurrently(names, (name) => store.delete(name));
    deleted += names.length;
  };
  // Nothing is deleted before what refers to it.
  for (const { heads, entries } of chains.filter(({ name }) => !retainedNames.has(name))) {
    await deleteAll(heads);
    await deleteAll(entries.map(({ name }) => name).reverse());
  }
  const candidates: string[] = [];
  for await (const { name } of store.list(`data/${clusterId}-`)) {
    const chain = chainOfData(name);
    if (chain !== undefined && !retainedNames.has(chain) && !isStarting(chain)) candidates.push(name);
  }
  if (candidates.length > 0) {
    const reused = await reusedObjects(repository, retained);
    await deleteAll(candidates.filter((name) => !reused.has(name)));
  }
  return { deleted, earliestMs: entriesOf(retained).find(({ isComplete }) => isComplete)?.timeMs };
}

/** Throws if a base cannot be read, because what it needs is then unknown. */
async function reusedObjects(repository: Repository, chains: readonly Chain[]): Promise<Set<string>> {
  const names = new Set<string>();
  const continuous = chains.filter(({ isOnce }) => !isOnce);
  await mapConcurrently(continuous, async ({ name: chain, baseSegment: segment, entries: [base] }) => {
    if (base?.segment !== segment || base.index !== 0) throw missing(`${manifestPrefix({ chain, segment }, 0)}*`);
    for (const { name } of (await readManifest(repository, base)).objects) names.add(name);
  });
  return names;
}
