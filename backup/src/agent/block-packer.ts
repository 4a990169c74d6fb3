import { EMPTY_BYTES } from "@rhea/common";
import type { RowBlock } from "../cut/cut.js";
import type { StoredBlock } from "../repository/manifest.js";
import type { BlockRef, ObjectRef } from "../repository/restore-point.js";

const OBJECT_BYTES = 4 << 20;
const MAX_INLINE_BYTES = 64 << 10;

/** Packs the blocks of one manifest into objects, so that small regions share a request. */
export class BlockPacker {
  /**
   * The manifest's `objects`. Invariant: they are in the order in which they were written. A restore applies blocks in
   * this order. Reused objects are sorted by name, which sorts by time.
   */
  readonly objects: ObjectRef[];
  readonly #reusedIndexes: Map<string, number>;
  readonly #upload: (content: Buffer) => ObjectRef;
  #chunks: Uint8Array[] = [];
  #bytes = 0;

  constructor(reused: readonly BlockRef[], upload: (content: Buffer) => ObjectRef) {
    const byName = new Map(reused.map(({ object }) => [object.name, object]));
    this.objects = [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    this.#reusedIndexes = new Map(this.objects.map(({ name }, index) => [name, index]));
    this.#upload = upload;
  }

  /** Refers to a block that was given to the constructor. */
  reuse({ object, offset, bytes, rowCount }: BlockRef): StoredBlock {
    return [this.#reusedIndexes.get(object.name) ?? -1, offset, bytes, rowCount];
  }

  /**
   * The block's object index is that of the next object to be uploaded. If `finish` inlines the block instead, that
   * index is one past the end of `objects`, which a manifest reads as its own inline bytes.
   */
  add({ bytes, rowCount }: RowBlock): StoredBlock {
    const block = [this.objects.length, this.#bytes, bytes.length, rowCount] as const;
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
    if (this.#bytes >= OBJECT_BYTES) this.#seal();
    return block;
  }

  /** Uploads the remaining blocks, or returns them to be stored in the manifest. Call it once, after the last `add`. */
  finish({ mayInline }: { readonly mayInline: boolean }): Uint8Array {
    if (this.#bytes <= (mayInline ? MAX_INLINE_BYTES : 0)) return Buffer.concat(this.#chunks);
    this.#seal();
    return EMPTY_BYTES;
  }

  #seal(): void {
    this.objects.push(this.#upload(Buffer.concat(this.#chunks)));
    this.#chunks = [];
    this.#bytes = 0;
  }
}
