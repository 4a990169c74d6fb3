/**
 * Deletes one cluster's expired chains (a base backup and its increments). It can be interrupted, and can run
 * concurrently with other agents.
 *
 * For example, on day 20 with a retention of 7 days, every time since day 13 must stay restorable:
 *
 *     chain   points on days   outcome
 *     A       1 to 6           deleted, except data objects that a retained base reuses
 *     B       6 to 12          kept: a restore to day 13 uses its last point (the anchor)
 *     C       14 to 20         kept: it has points within the window
 *     D       2 (`--once`)     kept: a complete one-off backup never expires
 *
 * Chains are deleted whole, because each increment depends on all earlier ones.
 */
import { RheaError } from "@rhea/common";
import { isRefusal, type ObjectStore } from "../objects/object-store.js";
import { entriesOf, listChains, listCommitted, type Chain } from "./catalog.js";
import { readManifest } from "./manifest.js";
import { chainOfData, commitName, manifestPrefix, parseChain } from "./names.js";
import { mapConcurrently } from "./read-ahead.js";
import { missing } from "./read-blocks.js";
import type { Repository } from "./restore-point.js";

/**
 * Another process may still be writing a chain for this long after its last manifest, or after its start if it has
 * none. `ChainWriter` continues or reuses a chain only within half of this time, so that it never builds on deleted
 * objects.
 */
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

interface RetentionResult {
  /** The number of objects. */
  readonly deleted: number;
  /** The time of the oldest complete point that remains. */
  readonly earliestMs: number | undefined;
  /** Why expired objects remain, as they do in a write-once bucket. */
  readonly refusal: RheaError | undefined;
}

/**
 * A chain's objects other than data, in the order of deletion. Markers and heads go before the manifests that they
 * name, which would otherwise count as lost. The names of one step are deleted concurrently.
 */
async function deletionSteps(store: ObjectStore, { name, heads, entries }: Chain): Promise<string[][]> {
  const commits = (await listCommitted(store, `manifests/${name}/`)).map((entry) => commitName(entry.name)).reverse();
  // The newest commit marker and head go first and alone. Their locks end last, so a locked chain stays restorable.
  return [
    commits.slice(0, 1),
    heads.slice(-1),
    [...commits.slice(1), ...heads.slice(0, -1)],
    entries.map((entry) => entry.name).reverse(),
  ];
}

export async function applyRetention(
  repository: Repository,
  { clusterId, nowMs, retentionMs, activeChains, ownSegments }: RetentionOptions,
): Promise<RetentionResult> {
  const { store } = repository;
  const chains = await listChains(store, clusterId);
  const isRecent = (segment: string, timeMs: number): boolean =>
    nowMs - timeMs <= Math.max(retentionMs, ownSegments.has(segment) ? 0 : WRITER_GRACE_MS);
  const isStarting = (chain: string): boolean => {
    const { baseSegment, startMs } = parseChain(chain);
    return activeChains.includes(chain) || isRecent(baseSegment, startMs);
  };
  // The point that a restore to the start of the retention window would use. It is kept however old it is.
  const anchor = entriesOf(chains).findLast(({ isComplete, timeMs }) => isComplete && timeMs <= nowMs - retentionMs);
  const isRetained = ({ name, isOnce, entries }: Chain): boolean =>
    name === anchor?.chain ||
    isStarting(name) ||
    entries.some(({ segment, timeMs, isComplete }) => (isOnce && isComplete) || isRecent(segment, timeMs));

  let deleted = 0;
  let refusal: RheaError | undefined;
  const tryDelete = async (steps: readonly (readonly string[])[]): Promise<boolean> => {
    try {
      for (const names of steps) await mapConcurrently(names, (name) => store.delete(name).then(() => deleted++));
      return true;
    } catch (thrown) {
      if (!isRefusal(thrown)) throw thrown;
      refusal = RheaError.from(thrown);
      return false;
    }
  };
  const retained: Chain[] = [];
  for (const chain of chains)
    if (isRetained(chain) || refusal !== undefined || !(await tryDelete(await deletionSteps(store, chain))))
      retained.push(chain);
  const retainedNames = new Set(retained.map(({ name }) => name));
  const candidates: string[] = [];
  for await (const { name } of store.list(`data/${clusterId}-`)) {
    const chain = chainOfData(name);
    if (chain !== undefined && !retainedNames.has(chain) && !isStarting(chain)) candidates.push(name);
  }
  if (candidates.length > 0) {
    const reused = await reusedObjects(repository, retained);
    await tryDelete([candidates.filter((name) => !reused.has(name))]);
  }
  return { deleted, refusal, earliestMs: entriesOf(retained).find(({ isComplete }) => isComplete)?.timeMs };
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
