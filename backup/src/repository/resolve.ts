/** Turns a time or an id into a restore point. */
import { RheaError } from "@rhea/common";
import { chainOf, listChains, type ChainSummary } from "./catalog.js";
import { newestByData } from "./data-order.js";
import { readLineage } from "./lineage.js";
import { readManifest, type Manifest } from "./manifest.js";
import { pointId } from "./names.js";
import { parseTime } from "./parse-time.js";
import { RangeMap } from "./range-map.js";
import { mapConcurrently } from "./read-ahead.js";
import type { ObjectRef, PointSelector, PointSummary, Repository, RestorePoint } from "./restore-point.js";
import { describeWindows, groupByCluster } from "./select-cluster.js";
import { selectPoint } from "./select-point.js";

export function summarize({ entry, clusterId, timeMs, gaps, highestRevision, metadata }: Manifest): PointSummary {
  return { id: pointId(entry), clusterId, timeMs, gaps, highestRevision, metadata };
}

/**
 * Reads and checks the point's manifests, but not its data objects. Throws NOT_FOUND, INVALID_ARGUMENT for a time
 * outside the window or an ambiguous cluster, CORRUPTION or VERSION_UNSUPPORTED. `catalog` saves listing the chains
 * again.
 */
export async function resolvePoint(
  repository: Repository,
  selector: PointSelector = {},
  catalog?: readonly ChainSummary[],
): Promise<RestorePoint> {
  const chains =
    catalog?.filter(({ clusterId }) => clusterId === (selector.clusterId ?? clusterId)) ??
    (await listChains(repository.store, selector.clusterId));
  const { target, warnings } = await selectPoint(repository, chains, selector);
  const map = new RangeMap({ keepsChanges: true });
  const objects: ObjectRef[] = [];
  for await (const manifest of readLineage(repository, await chainOf(chains, target.entry), target.entry)) {
    map.apply(manifest);
    for (const object of [...manifest.objects, manifest.self]) objects.push(object);
  }
  return { ...summarize(target), ranges: map.pointRanges(target), objects, warnings };
}

/** As {@link resolvePoint}, without reading the manifests before the point. */
export async function findPoint(
  repository: Repository,
  selector: PointSelector,
): Promise<PointSummary & Pick<RestorePoint, "warnings">> {
  const chains = await listChains(repository.store, selector.clusterId);
  const { target, warnings } = await selectPoint(repository, chains, selector);
  return { ...summarize(target), warnings };
}

/** The newest point of each cluster, complete or not, oldest first. */
export function newestPoints(repository: Repository, catalog: readonly ChainSummary[]): Promise<PointSummary[]> {
  return mapConcurrently(groupByCluster(catalog), async ({ chains, last }) =>
    summarize(await readManifest(repository, await newestByData(repository, chains, last))),
  );
}

/** As {@link parseTime}, with the restorable window in its error. */
export async function parseAt({ store }: Repository, text: string, nowMs: number, flag?: string): Promise<number> {
  try {
    return parseTime(text, nowMs, flag);
  } catch (cause) {
    const { code, message } = RheaError.from(cause);
    throw new RheaError(code, `${message}; ${describeWindows(await listChains(store))}`, { cause });
  }
}
