/**
 * Replaces a replica's expiry index from the rows of the snapshot that it installs.
 *
 * Pass it every row before `finish`, which declares the index complete: the sweeper then finds only the rows that the
 * index lists.
 */
import { expiryOf } from "../../format/value-envelope.js";
import type { ExpiryIndexes, IndexBuild } from "./expiry-indexes.js";

/** If a row cannot be indexed, the index stays incomplete, and is built in the background. */
export class SnapshotIndexer {
  readonly #earliest: number;
  #build: IndexBuild | undefined;

  /** Drops the old index. `earliest`: the snapshot's expiry hint. */
  constructor(indexes: ExpiryIndexes, regionId: number, earliest = Infinity) {
    this.#earliest = earliest;
    indexes.drop(regionId);
    if (earliest !== Infinity) this.#build = indexes.beginBuild(regionId);
  }

  add(key: string, envelope: Buffer): void {
    if (this.#build?.isCancelled() !== false) return;
    try {
      const expiresAt = expiryOf(envelope);
      // A hint that an earlier release stored may be above an expired row.
      if (expiresAt < this.#earliest) this.#build = undefined;
      else if (expiresAt !== Infinity) this.#build.add({ key, expiresAt });
    } catch {
      // The envelope is truncated. The background build reads it again, and reports it.
      this.#build = undefined;
    }
  }

  /** Call it for the batch that stores the snapshot's apply state. */
  finish(): void {
    if (this.#build?.isCancelled() === false) this.#build.finish();
  }
}
