/**
 * One store's part of a consistent cut (a cluster-wide backup snapshot): an engine snapshot, the regions led here, and
 * the reads in progress.
 *
 * A reader fetches one region's blocks in order, starting at index 0. Blocks are not kept, so one whose response was
 * lost cannot be fetched again: the agent starts a new reader, which sees the same snapshot.
 */
import { RheaError } from "@rhea/common";
import type { ReadCutRequest, ReadCutResponseInit } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import type { KvSnapshot } from "../kv/engine.js";
import { readBlocks, type Blocks, type PinnedRegion } from "./read-blocks.js";

interface Reader {
  readonly blocks: Blocks;
  nextIndex: number;
}

export class PinnedCut {
  readonly #env: StoreEnvironment;
  readonly #snapshot: KvSnapshot;
  readonly #regions: ReadonlyMap<number, PinnedRegion>;
  readonly #readers = new Map<number, Reader>();

  constructor(env: StoreEnvironment, snapshot: KvSnapshot, regions: ReadonlyMap<number, PinnedRegion>) {
    this.#env = env;
    this.#snapshot = snapshot;
    this.#regions = regions;
  }

  /** Returns a reader's next block. Throws NOT_FOUND, INVALID_ARGUMENT or CORRUPTION. */
  async read(request: ReadCutRequest): Promise<ReadCutResponseInit> {
    const { regionId, readerId, blockIndex } = request;
    const reader = this.#readers.get(readerId) ?? (blockIndex === 0 ? this.#open(request) : undefined);
    const lost = (): RheaError =>
      new RheaError(
        "NOT_FOUND",
        `region ${regionId}: block ${blockIndex} is not the next of an open read; read the region again`,
      );
    if (reader?.nextIndex !== blockIndex) throw lost();
    reader.nextIndex++;
    const { value: block, done = false } = await reader.blocks.next();
    if (done) this.#readers.delete(readerId);
    if (block === undefined) throw lost();
    return { block: block.finish(), rowCount: block.rowCount, last: done };
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#readers.values()].map(({ blocks }) => blocks.return(undefined)));
    await this.#snapshot.close();
  }

  #open({ regionId, readerId, sinceRevision }: ReadCutRequest): Reader {
    const region = this.#regions.get(regionId);
    if (region === undefined)
      throw new RheaError("NOT_FOUND", `region ${regionId} is not part of the cut on this store`);
    const { revision, history } = region;
    if (sinceRevision !== null && (sinceRevision < history.fromRevision || sinceRevision > revision)) {
      const tracked = `revisions ${history.fromRevision} to ${revision} are tracked`;
      throw new RheaError(
        "INVALID_ARGUMENT",
        `region ${regionId}: no changes since revision ${sinceRevision}: ${tracked}; read all rows`,
      );
    }
    const reader = { blocks: readBlocks(this.#env, this.#snapshot, region, sinceRevision ?? undefined), nextIndex: 0 };
    this.#readers.set(readerId, reader);
    return reader;
  }
}
