/** Reads back a point and all earlier points of its chain. */
import { RheaError, decodeRowBlock } from "@rhea/common";
import { corruptObject } from "../objects/object-header.js";
import { listChains } from "./catalog.js";
import { readLineage } from "./lineage.js";
import { pointId, rfc3339 } from "./names.js";
import { RangeMap } from "./range-map.js";
import { readObjects, sliceBlock } from "./read-blocks.js";
import type { BlockRef, ObjectRef, PointSelector, Repository } from "./restore-point.js";
import { selectPoint } from "./select-point.js";

export interface Verification {
  readonly id: string;
  readonly time: string;
  readonly clusterId: number;
  /** Manifests and data objects. */
  readonly objects: number;
  /** Copied rows and changes. */
  readonly rows: number;
  /** Before compression. */
  readonly bytes: number;
  readonly warnings: readonly string[];
}

/** Decodes a block and returns its row count. */
function checkBlock(content: Buffer, block: BlockRef): number {
  const invalid = (problem: string) =>
    corruptObject(block.object.name, `has an invalid block at byte ${block.offset}: ${problem}`);
  let count = 0;
  try {
    const rows = decodeRowBlock(sliceBlock(content, block))[Symbol.iterator]();
    while (rows.next().done !== true) count++;
  } catch (thrown) {
    const error = RheaError.from(thrown);
    throw error.code === "VERSION_UNSUPPORTED" ? error : invalid(error.message);
  }
  if (count !== block.rowCount) throw invalid(`${count} rows instead of ${block.rowCount}`);
  return count;
}

/** Checks every hash and decodes every row. Throws as `resolvePoint` does, for the first damaged object. `chain` saves listing the others. */
export async function verifyPoint(
  repository: Repository,
  selector: PointSelector & { readonly chain?: string } = {},
  onProgress?: (doneBytes: number, totalBytes: number) => void,
): Promise<Verification> {
  const chains = await listChains(repository.store, selector.chain ?? selector.clusterId);
  const { target, warnings } = await selectPoint(repository, chains, selector);
  const map = new RangeMap({ keepsChanges: false });
  // Offset, size and row count of each block, flattened because a chain can have millions.
  const requests: { object: ObjectRef; blocks: number[] }[] = [];
  const done = { objects: 0, rows: 0, bytes: 0 };
  let totalBytes = 0;
  const count = ({ bytes }: ObjectRef): void => {
    done.objects++;
    done.bytes += bytes;
    onProgress?.(done.bytes, totalBytes);
  };
  for await (const manifest of readLineage(repository, chains, target.entry)) {
    map.apply(manifest);
    const byObject = new Map<ObjectRef, number[]>(manifest.objects.map((object) => [object, []]));
    for (const block of manifest.updates.flatMap(({ blocks }) => blocks)) {
      if (block.object === manifest.self) done.rows += checkBlock(manifest.content, block);
      else byObject.get(block.object)?.push(block.offset, block.bytes, block.rowCount);
    }
    for (const [object, blocks] of byObject) requests.push({ object, blocks });
    totalBytes += manifest.objects.reduce((sum, { bytes }) => sum + bytes, manifest.self.bytes);
    count(manifest.self);
  }
  map.pointRanges(target);
  for await (const [{ object, blocks }, content] of readObjects(repository, requests)) {
    for (let at = 0; at < blocks.length; at += 3) {
      const [offset = 0, bytes = 0, rowCount = 0] = blocks.slice(at, at + 3);
      done.rows += checkBlock(content, { object, offset, bytes, rowCount });
    }
    count(object);
  }
  return { id: pointId(target.entry), time: rfc3339(target.timeMs), clusterId: target.clusterId, ...done, warnings };
}
