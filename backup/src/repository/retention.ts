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
import { isRefusal, listFolders, type ObjectStore } from "../objects/object-store.js";
import { boundsOf, listChains, startOf, type ChainSummary } from "./catalog.js";
import { listCommitted, type Chain } from "./chain.js";
import { newestComplete } from "./data-order.js";
import { readManifest } from "./manifest.js";
import {
  chainOfData,
  chainOfSummary,
  commitName,
  isChainName,
  isPackName,
  manifestPrefix,
  packName,
  parseChain,
  parseManifestName,
  type ManifestEntry,
} from "./names.js";
import { mapConcurrently } from "./read-ahead.js";
import { missing } from "./read-blocks.js";
import type { Repository } from "./restore-point.js";
import { searchByDate } from "./select-point.js";

/**
 * Another process may still be writing a chain for this long after its last manifest, or after its start if it has
 * none. `ChainWriter` continues or reuses a chain only within half of this time, so that it never builds on deleted
 * objects.
 */
export const WRITER_GRACE_MS = 24 * 3_600_000;

/** How long the time must pass without a step before anything expires by it. */
const CLOCK_SETTLE_MS = 3_600_000;

export interface MaintenanceOptions {
  readonly clusterId: number;
  readonly nowMs: number;
  /** For how long the caller has seen `nowMs` advance without a step. */
  readonly steadyMs: number;
  readonly retentionMs: number;
  /** The chains that the caller is writing. */
  readonly activeChains: readonly string[];
  /** The segments that the caller wrote. They need no grace period. */
  readonly ownSegments: ReadonlySet<string>;
  /** Whether the caller has verified the newest point. If not, the newest expired chain is kept too. */
  readonly isVerified: boolean;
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
 * The time by which chains expire. All clocks can be ahead together, as on one machine. A large step starts a new
 * chain, so until the time has settled, it counts only as far as an older chain has reached.
 */
export function confirmedTime(chains: readonly ChainSummary[], options: MaintenanceOptions): number {
  const older = chainsBeforeStep(chains, options);
  return older === undefined ? options.nowMs : Math.min(options.nowMs, boundsOf(older).at(-1)?.timeMs ?? 0);
}

/** Undefined once the time has settled. */
function chainsBeforeStep(
  chains: readonly ChainSummary[],
  { nowMs, steadyMs, retentionMs }: MaintenanceOptions,
): ChainSummary[] | undefined {
  const settleMs = Math.min(CLOCK_SETTLE_MS, retentionMs);
  return steadyMs >= settleMs ? undefined : chains.filter((chain) => startOf(chain) <= nowMs - settleMs);
}

async function namesIn(store: ObjectStore, prefix: string, isWanted: (name: string) => boolean): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of store.list(prefix)) if (isWanted(name)) names.push(name);
  return names;
}

/**
 * A chain's objects other than data, in the order of deletion. Markers and heads go before the manifests that they
 * name, which would otherwise count as lost. The names of one step are deleted concurrently.
 */
async function deletionSteps(store: ObjectStore, { name, heads }: Chain): Promise<string[][]> {
  const manifests = await namesIn(
    store,
    `manifests/${name}/`,
    (each) => parseManifestName(each) !== undefined || isPackName(each),
  );
  const commits = (await listCommitted(store, `manifests/${name}/`)).map((entry) => commitName(entry.name)).reverse();
  // The newest commit marker and head go first and alone. Their locks end last, so a locked chain stays restorable.
  return [commits.slice(0, 1), heads.slice(-1), [...commits.slice(1), ...heads.slice(0, -1)], manifests.reverse()];
}

/** The chains among `old` that are kept however old they are. */
async function indispensableChains(
  repository: Repository,
  chains: readonly ChainSummary[],
  old: readonly ChainSummary[],
  windowStartMs: number,
  isVerified: boolean,
): Promise<(string | undefined)[]> {
  if (old.length === 0) return [];
  // The point that a restore to the start of the retention window would use.
  const { entry: anchor } = await searchByDate(repository, chains, { atMs: windowStartMs });
  const kept = [anchor?.chain, (await newestComplete(repository, chains))?.chain];
  const spare = boundsOf(old).findLast(({ chain, isComplete }) => isComplete && !kept.includes(chain));
  return isVerified ? kept : [...kept, spare?.chain];
}

export async function applyRetention(repository: Repository, options: MaintenanceOptions): Promise<RetentionResult> {
  const { clusterId, retentionMs, activeChains, ownSegments, isVerified } = options;
  const { store } = repository;
  const chains = await listChains(store, clusterId);
  // An earlier step of the clock may have dated a chain in the future, so the newest data sets a limit too.
  const newest = await newestComplete(repository, chainsBeforeStep(chains, options) ?? []);
  const nowMs = Math.min(confirmedTime(chains, options), newest?.timeMs ?? Infinity);
  const isRecent = (segment: string, timeMs: number): boolean =>
    nowMs - timeMs <= Math.max(retentionMs, ownSegments.has(segment) ? 0 : WRITER_GRACE_MS);
  const isStarting = (chain: string): boolean => {
    const { baseSegment, startMs } = parseChain(chain);
    return activeChains.includes(chain) || isRecent(baseSegment, startMs);
  };
  const isOld = ({ name, isOnce }: ChainSummary, entries: readonly ManifestEntry[]): boolean =>
    !isStarting(name) &&
    !entries.some(({ segment, timeMs, isComplete }) => (isOnce && isComplete) || isRecent(segment, timeMs));
  const old = chains.filter((chain) => isOld(chain, chain.bounds));
  const kept = await indispensableChains(repository, chains, old, nowMs - retentionMs, isVerified);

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
  const retained = new Map(chains.map((chain) => [chain.name, chain]));
  for (const summary of old.filter(({ name }) => !kept.includes(name))) {
    const chain = await summary.load();
    if (!isOld(summary, chain.entries)) continue;
    if (!(await tryDelete(await deletionSteps(store, chain)))) break;
    retained.delete(chain.name);
  }
  const isGone = (chain = ""): boolean =>
    isChainName(chain) && parseChain(chain).clusterId === clusterId && !retained.has(chain) && !isStarting(chain);
  let reused: Set<string> | undefined;
  const folders = new Set([...old.map(({ name }) => name), ...(await listFolders(store, "data/"))]);
  for (const chain of [...folders].filter(isGone).sort()) {
    const names = await namesIn(store, `data/${chain}/`, (name) => chainOfData(name) !== undefined || isPackName(name));
    if (names.length === 0) continue;
    const needed = (reused ??= await reusedObjects(repository, [...retained.values()], isGone));
    if (!(await tryDelete([names.filter((name) => !needed.has(name))]))) break;
  }
  // A summary is stored a day after its chain ends, so a lock on it is no sign that backups remain.
  const result = { refusal, earliestMs: boundsOf([...retained.values()]).find(({ isComplete }) => isComplete)?.timeMs };
  await tryDelete([await namesIn(store, `heads/${clusterId}-`, (name) => isGone(chainOfSummary(name)))]);
  return { ...result, deleted };
}

/**
 * The objects and packs of deleted chains that `chains` still need. Throws if a base cannot be read, because what it
 * needs is then unknown.
 */
async function reusedObjects(
  repository: Repository,
  chains: readonly ChainSummary[],
  isGone: (chain?: string) => boolean,
): Promise<Set<string>> {
  const names = new Set<string>();
  const continuous = chains.filter(({ isOnce }) => !isOnce);
  await mapConcurrently(continuous, async ({ name: chain, baseSegment: segment, bounds: [base] }) => {
    if (base?.segment !== segment || base.index !== 0) throw missing(`${manifestPrefix({ chain, segment }, 0)}*`);
    for (const { name } of (await readManifest(repository, base)).objects)
      if (isGone(chainOfData(name))) names.add(name).add(packName(name));
  });
  return names;
}
