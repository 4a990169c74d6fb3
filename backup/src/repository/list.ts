/** The output of `rheactl backup list`. Times are in RFC 3339. */
import type { ObjectStore } from "../objects/object-store.js";
import { entriesOf, listChains } from "./catalog.js";
import { parseChain, pointId, rfc3339 } from "./names.js";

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
  /** Missing manifests and damaged heads. Only verification finds other damage. */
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
  return (await listChains(store)).map(({ name, clusterId, isOnce, entries, damage }) => {
    const complete = entries.filter(({ isComplete }) => isComplete);
    const [first, last] = [complete[0], complete.at(-1)];
    return {
      id: last && pointId(last),
      chain: name,
      clusterId,
      kind: isOnce ? "once" : "continuous",
      earliestTime: first && rfc3339(first.timeMs),
      latestTime: last && rfc3339(last.timeMs),
      points: complete.length,
      problems: damage.map(({ error }) => error.message),
    };
  });
}

/** Every point, oldest first. */
export async function listPoints(store: ObjectStore): Promise<ListedPoint[]> {
  return entriesOf(await listChains(store)).map((entry) => ({
    id: pointId(entry),
    clusterId: parseChain(entry.chain).clusterId,
    time: rfc3339(entry.timeMs),
    isComplete: entry.isComplete,
  }));
}
