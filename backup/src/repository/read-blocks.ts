/** Checked reads. A missing or altered object is a CORRUPTION that names it. */
import { createHash } from "node:crypto";
import { RheaError } from "@rhea/common";
import { corruptObject } from "../objects/object-header.js";
import { getStored } from "./packs.js";
import { CONCURRENT_REQUESTS, readAhead } from "./read-ahead.js";
import type { BlockRef, ObjectRef, PointRange, Repository, RestorePoint } from "./restore-point.js";

const READ_AHEAD_BYTES = 16 << 20;

export function missing(name: string): RheaError {
  const { message, details } = corruptObject(
    name,
    "is missing: put it back, or choose another point (rheactl backup list)",
  );
  return new RheaError("CORRUPTION", message, { details: { ...details, isMissing: true } });
}

/** In a replicated bucket, such an object may still arrive. */
export function isMissing(thrown: unknown): boolean {
  return RheaError.from(thrown).details.isMissing === true;
}

/** Whether a read failed because the object is damaged or missing, or has another encryption key or a newer format. */
export function isUnreadable(thrown: unknown): boolean {
  return ["CORRUPTION", "INVALID_CONFIG", "VERSION_UNSUPPORTED"].includes(RheaError.from(thrown).code);
}

/** For `catch`: throws any other failure again. */
export function undefinedIfUnreadable(thrown: unknown): undefined {
  if (!isUnreadable(thrown)) throw thrown;
}

export function objectRef(name: string, content: Uint8Array): ObjectRef {
  return { name, bytes: content.length, sha256: createHash("sha256").update(content).digest("hex") };
}

export async function readObject({ store, codec }: Repository, name: string): Promise<Buffer> {
  const stored = await getStored(store, name);
  if (stored === undefined) throw missing(name);
  return codec.decode(name, stored);
}

export function sliceBlock(content: Buffer, { offset, bytes }: BlockRef): Buffer {
  return content.subarray(offset, offset + bytes);
}

interface ReadOptions {
  /** This process has compared the objects with their SHA-256 before, so their own CRC or tag is enough. */
  readonly isReread?: boolean;
  /** How many reads run at this moment, including this one. They share the memory for reading ahead. Default 1. */
  readonly readerCount?: () => number;
}

/** Yields each request with the content of its object. */
export function readObjects<T extends { readonly object: ObjectRef }>(
  repository: Repository,
  requests: Iterable<T>,
  { isReread = false, readerCount = () => 1 }: ReadOptions = {},
): AsyncIterable<readonly [T, Buffer]> {
  const load = async (request: T) => {
    const { name, sha256 } = request.object;
    const content = await readObject(repository, name);
    if (!isReread && objectRef(name, content).sha256 !== sha256)
      throw corruptObject(name, "does not match the SHA-256 in its manifest");
    return [request, content] as const;
  };
  const minBytes = READ_AHEAD_BYTES / CONCURRENT_REQUESTS;
  const limit = (): number => READ_AHEAD_BYTES / readerCount();
  return readAhead(requests, limit, load, ({ object }) => Math.max(object.bytes, minBytes));
}

/** Yields blocks in the given order. Consecutive blocks of one object share a read. */
export async function* readBlocks(
  repository: Repository,
  blocks: readonly BlockRef[],
  options?: ReadOptions,
): AsyncGenerator<Buffer> {
  const runs: { object: ObjectRef; blocks: BlockRef[] }[] = [];
  for (const block of blocks) {
    const last = runs.at(-1);
    if (last?.object.name === block.object.name) last.blocks.push(block);
    else runs.push({ object: block.object, blocks: [block] });
  }
  for await (const [run, content] of readObjects(repository, runs, options))
    for (const block of run.blocks) yield sliceBlock(content, block);
}

/**
 * Yields the blocks of `ranges`, reading each object once. Ranges are interleaved, and each range's blocks keep their
 * order. This relies on `point.objects`, and the blocks within each object, being in the order in which they were
 * written. A block that several ranges share is yielded for them consecutively, so that a restore decodes it only once.
 */
export async function* readPoint(
  repository: Repository,
  point: RestorePoint,
  ranges: readonly PointRange[] = point.ranges,
): AsyncGenerator<{ range: PointRange; block: BlockRef; bytes: Buffer }> {
  const requests = new Map<string, { object: ObjectRef; uses: { range: PointRange; block: BlockRef }[] }>(
    point.objects.map((object) => [object.name, { object, uses: [] }]),
  );
  for (const range of ranges)
    for (const block of range.blocks) requests.get(block.object.name)?.uses.push({ range, block });
  const needed = [...requests.values()].filter(({ uses }) => uses.length > 0);
  for await (const [{ uses }, content] of readObjects(repository, needed))
    for (const { range, block } of uses.sort((a, b) => a.block.offset - b.block.offset))
      yield { range, block, bytes: sliceBlock(content, block) };
}
