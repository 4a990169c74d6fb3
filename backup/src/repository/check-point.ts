/** Reads back a point and the earlier points of its chain: checks every hash and decodes every row. */
import { RheaError, decodeRowBlock } from "@rhea/common";
import { corruptObject } from "../objects/object-header.js";
import type { Chain } from "./chain.js";
import { readLineage } from "./lineage.js";
import type { ManifestEntry } from "./names.js";
import { RangeMap } from "./range-map.js";
import { readObjects, sliceBlock } from "./read-blocks.js";
import type { BlockRef, ObjectRef, Repository } from "./restore-point.js";

/** What earlier checks found intact. {@link checkPoint} skips it, and adds to it. */
export interface Verified {
  /** The manifest of the last point that passed. It stands for its ancestors too. */
  manifest?: ObjectRef | undefined;
  /** The names of data objects, each with the chain that last needed it. */
  readonly data: Map<string, string>;
}

export interface ReadCounts {
  /** Manifests and data objects. */
  readonly objects: number;
  /** Copied rows and changes. */
  readonly rows: number;
  /** Before compression. */
  readonly bytes: number;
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

/** Throws CORRUPTION for the first damaged object. */
export async function checkPoint(
  repository: Repository,
  chain: Chain,
  target: ManifestEntry,
  verified: Verified,
  onProgress?: (doneBytes: number, totalBytes: number) => void,
): Promise<ReadCounts> {
  let map: RangeMap | undefined;
  let last = verified.manifest;
  // Offset, size and row count of each block, flattened because a chain can have millions.
  const requests: { object: ObjectRef; blocks: number[] }[] = [];
  const done = { objects: 0, rows: 0, bytes: 0 };
  let totalBytes = 0;
  const count = ({ bytes }: ObjectRef): void => {
    done.objects++;
    done.bytes += bytes;
    onProgress?.(done.bytes, totalBytes);
  };
  for await (const manifest of readLineage(repository, chain, target, verified.manifest)) {
    // Only a pass that starts at the base can check that the ranges fit together.
    if (manifest.parent === undefined) map = new RangeMap({ keepsChanges: false });
    map?.apply(manifest);
    if (manifest.entry.name === target.name) map?.pointRanges(manifest);
    last = manifest.self;
    const byObject = new Map<ObjectRef, number[]>(manifest.objects.map((object) => [object, []]));
    for (const block of manifest.updates.flatMap(({ blocks }) => blocks)) {
      if (block.object === manifest.self) done.rows += checkBlock(manifest.content, block);
      else byObject.get(block.object)?.push(block.offset, block.bytes, block.rowCount);
    }
    for (const [object, blocks] of byObject) {
      if (verified.data.has(object.name)) verified.data.set(object.name, target.chain);
      else requests.push({ object, blocks });
    }
    totalBytes += manifest.objects.reduce((sum, { bytes }) => sum + bytes, manifest.self.bytes);
    count(manifest.self);
  }
  for await (const [{ object, blocks }, content] of readObjects(repository, requests)) {
    for (let at = 0; at < blocks.length; at += 3) {
      const [offset = 0, bytes = 0, rowCount = 0] = blocks.slice(at, at + 3);
      done.rows += checkBlock(content, { object, offset, bytes, rowCount });
    }
    verified.data.set(object.name, target.chain);
    count(object);
  }
  verified.manifest = last;
  return done;
}
