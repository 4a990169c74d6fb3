/** Finds what has changed between two restore points. Any number of points become one delta. */
import type { KeyRange } from "@rhea/common";
import { listSegmentFrom, loadChain } from "../repository/chain.js";
import { readLineage } from "../repository/lineage.js";
import type { Manifest } from "../repository/manifest.js";
import { entryNamed, type ManifestEntry } from "../repository/names.js";
import { RangeMap } from "../repository/range-map.js";
import { missing } from "../repository/read-blocks.js";
import { summarize } from "../repository/resolve.js";
import type { ObjectRef, Repository, RestorePoint } from "../repository/restore-point.js";
import { ALL_KEYS } from "../restore/materialize.js";

export interface Delta {
  readonly manifest: Manifest;
  /** It has only the blocks that were archived after the earlier point. */
  readonly point: RestorePoint;
  /** The ranges for which those are all rows. They may overlap. */
  readonly copied: readonly KeyRange[];
}

/** If `after` is no ancestor of `target`, the delta is the whole point. */
export async function readDelta(
  repository: Repository,
  target: ManifestEntry,
  after: ObjectRef | undefined,
): Promise<Delta> {
  const from = after && entryNamed(after.name);
  const { entries } =
    from?.segment === target.segment
      ? { entries: await listSegmentFrom(repository.store, from) }
      : await loadChain(repository.store, target.chain);
  const map = new RangeMap({ keepsChanges: true });
  const unchanged = { ...ALL_KEYS, revision: 0, regionTimeMs: 0, sequenceFloor: 0, isFullCopy: true, blocks: [] };
  map.apply({ entry: target, updates: [unchanged] });
  const [objects, copied] = [new Array<ObjectRef>(), new Array<KeyRange>()];
  let manifest: Manifest | undefined;
  for await (manifest of readLineage(repository, { entries }, target, after)) {
    map.apply(manifest);
    for (const object of [...manifest.objects, manifest.self]) objects.push(object);
    for (const { start, end, isFullCopy } of manifest.updates) if (isFullCopy) copied.push({ start, end });
  }
  if (manifest === undefined) throw missing(target.name);
  return {
    manifest,
    copied,
    point: { ...summarize(manifest), ranges: map.pointRanges(manifest), objects, warnings: [] },
  };
}
