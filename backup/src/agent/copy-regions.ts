/**
 * Copies regions' rows or changes from a consistent cut (a cluster-wide snapshot) into backup objects, as `planRegion`
 * decided.
 */
import { InvariantError, RheaError } from "@rhea/common";
import type { Cut, RowBlock } from "../cut/cut.js";
import { byStart } from "../cut/key-ranges.js";
import type { ManifestBody, RangeUpdate, StoredBlock } from "../repository/manifest.js";
import { rangeState } from "../repository/range-map.js";
import { readAhead } from "../repository/read-ahead.js";
import type { BlockPacker } from "./block-packer.js";
import { checkedBlocks } from "./invariants.js";
import type { RegionPlan } from "./plan-region.js";
import type { UploadQueue } from "./upload-queue.js";

/** Regions whose first block is requested ahead, so that many small regions do not cost a round trip each. */
const PREFETCHED_REGIONS = 8;

interface Destination {
  readonly packer: BlockPacker;
  readonly uploads: UploadQueue;
  /** The total is an estimate. */
  readonly onProgress?: ((doneBytes: number, totalBytes: number) => void) | undefined;
}

/** Starts reading at once, and stays one block ahead of the consumer. */
function prefetch(source: AsyncIterable<RowBlock>): AsyncIterable<RowBlock> {
  const iterator = source[Symbol.asyncIterator]();
  const request = () => {
    const result = iterator.next();
    result.catch(() => undefined); // rethrown when it is awaited
    return result;
  };
  let next = request();
  return (async function* () {
    for (let result = await next; result.done !== true; result = await next) {
      next = request();
      yield result.value;
    }
  })();
}

/**
 * A region that cannot be read becomes a gap. Once an upload has failed, so do all regions with rows left to read.
 * `plans` must be in key order, because a manifest with unordered updates or gaps is invalid.
 */
export async function copyRegions(
  cut: Cut,
  plans: readonly RegionPlan[],
  { packer, uploads, onProgress }: Destination,
): Promise<Pick<ManifestBody, "updates" | "gaps">> {
  const updates: RangeUpdate<StoredBlock>[] = [];
  const gaps = cut.gaps.map(({ start, end, reason }) => ({ start, end, reason }));
  async function* read(plan: RegionPlan): AsyncGenerator<RowBlock> {
    if (plan.kind !== "copy" && plan.kind !== "changes") return;
    if (uploads.failure !== undefined) throw uploads.failure;
    const blocks = cut.read(plan.region, plan.kind === "changes" ? plan.sinceRevision : undefined);
    yield* checkedBlocks(blocks, plan.region, { isFullCopy: plan.kind === "copy" });
  }
  const totalBytes = plans.reduce((sum, { kind, region }) => sum + (kind === "copy" ? region.approximateBytes : 0), 0);
  let doneBytes = 0;
  const changed = plans.filter(({ kind }) => kind !== "unchanged");
  const open = (plan: RegionPlan) => Promise.resolve({ plan, source: prefetch(read(plan)) });
  for await (const { plan, source } of readAhead(changed, PREFETCHED_REGIONS, open)) {
    const { region, kind } = plan;
    const blocks = plan.kind === "reuse" ? plan.blocks.map((block) => packer.reuse(block)) : [];
    try {
      for await (const block of source) {
        await uploads.waitForCapacity();
        blocks.push(packer.add(block));
        doneBytes += block.bytes.length;
        onProgress?.(doneBytes, totalBytes);
      }
      updates.push({ ...rangeState(region), isFullCopy: kind === "copy" || kind === "reuse", blocks });
    } catch (thrown) {
      if (thrown instanceof InvariantError) throw thrown;
      gaps.push({ start: region.start, end: region.end, reason: RheaError.from(thrown).message });
    }
  }
  return { updates, gaps: gaps.sort(byStart) };
}
