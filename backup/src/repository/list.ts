/** The output of `rheactl backup list`. Times are in RFC 3339. */
import type { ObjectStore } from "../objects/object-store.js";
import { listChains, startOf } from "./catalog.js";
import { byTime } from "./chain.js";
import { parseChain, pointId, rfc3339, type ManifestEntry } from "./names.js";

export interface ListedBackup {
  /** The id of the newest complete point. It and the times are undefined while the base is unfinished. */
  readonly id: string | undefined;
  readonly chain: string;
  readonly clusterId: number;
  readonly kind: "once" | "continuous";
  readonly earliestTime: string | undefined;
  readonly latestTime: string | undefined;
  /** The number of complete points. */
  readonly points: number;
  /**
   * Missing manifests and damaged heads, unless the chain has a stored summary. Only verification finds other damage.
   */
  readonly problems: readonly string[];
}

export interface ListedPoint {
  readonly id: string;
  readonly clusterId: number;
  readonly time: string;
  readonly isComplete: boolean;
}

/** One item for each chain, oldest first. */
export async function listBackups(store: ObjectStore): Promise<ListedBackup[]> {
  return (await listChains(store)).map(({ name, clusterId, isOnce, bounds, completeCount, damage }) => {
    const complete = bounds.filter(({ isComplete }) => isComplete);
    const [first, last] = [complete[0], complete.at(-1)];
    return {
      id: last && pointId(last),
      chain: name,
      clusterId,
      kind: isOnce ? "once" : "continuous",
      earliestTime: first && rfc3339(first.timeMs),
      latestTime: last && rfc3339(last.timeMs),
      points: completeCount,
      problems: damage.map(({ error }) => error.message),
    };
  });
}

/** Every point, oldest first. It lists one chain at a time, and reports each missing manifest or damaged head. */
export async function* streamPoints(
  store: ObjectStore,
  onProblem?: (problem: string) => void,
): AsyncGenerator<ListedPoint> {
  const chains = (await listChains(store)).sort((a, b) => startOf(a) - startOf(b));
  let waiting: ManifestEntry[] = [];
  for (const [at, chain] of chains.entries()) {
    const { entries, damage } = await chain.load();
    for (const { error } of damage) onProblem?.(error.message);
    const next = chains[at + 1];
    const untilMs = next === undefined ? Infinity : startOf(next);
    const merged = [...waiting, ...entries].sort(byTime);
    waiting = merged.filter(({ timeMs }) => timeMs > untilMs);
    for (const entry of merged.slice(0, merged.length - waiting.length)) {
      const { clusterId } = parseChain(entry.chain);
      yield { id: pointId(entry), clusterId, time: rfc3339(entry.timeMs), isComplete: entry.isComplete };
    }
  }
}

/** All of {@link streamPoints}, for a small repository. */
export async function listPoints(store: ObjectStore): Promise<ListedPoint[]> {
  return Array.fromAsync(streamPoints(store));
}
