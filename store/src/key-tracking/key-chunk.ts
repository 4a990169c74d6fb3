/**
 * The keys that some consecutive revisions wrote, packed outside the JavaScript heap so that they cost the garbage
 * collector nothing.
 */
import type { KvRange } from "../kv/engine.js";

/** An engine key, or a range in which any row may have changed. */
export type ChangedKey = string | KvRange;

/** An entry is `revision offset u16 | key length u24 | key`. */
const HEADER_BYTES = 5;
const MAX_REVISION_OFFSET = 0xffff;
const OBJECT_BYTES = 256;

export class KeyChunk {
  readonly memoryBytes: number;
  lastRevision: number;
  readonly #firstRevision: number;
  /** A range takes a chunk of its own. Undefined once evicted. */
  #content: Buffer | KvRange | undefined;
  #length = 0;

  constructor(revision: number, first: ChangedKey, spareBytes = 0) {
    this.#firstRevision = this.lastRevision = revision;
    if (typeof first === "string") {
      const bytes = Buffer.allocUnsafeSlow(HEADER_BYTES + first.length + spareBytes);
      this.#content = bytes;
      this.memoryBytes = OBJECT_BYTES + bytes.length;
      this.tryAppend(revision, first);
    } else {
      this.#content = first;
      this.memoryBytes = OBJECT_BYTES + first.start.length + first.end.length;
    }
  }

  get isEvicted(): boolean {
    return this.#content === undefined;
  }

  /** Returns false if the key does not fit. Keys are Latin-1, and revisions must not decrease from call to call. */
  tryAppend(revision: number, key: string): boolean {
    const bytes = this.#content;
    const offset = revision - this.#firstRevision;
    const { length } = key;
    let at = this.#length;
    if (!Buffer.isBuffer(bytes) || at + HEADER_BYTES + length > bytes.length || offset > MAX_REVISION_OFFSET)
      return false;
    bytes[at++] = offset;
    bytes[at++] = offset >> 8;
    bytes[at++] = length;
    bytes[at++] = length >> 8;
    bytes[at++] = length >> 16;
    for (let i = 0; i < length; i++) bytes[at++] = key.charCodeAt(i);
    this.#length = at;
    this.lastRevision = revision;
    return true;
  }

  /** What the revisions in (after, through] wrote, or undefined if the chunk was evicted. */
  between(after: number, through: number): ChangedKey[] | undefined {
    if (this.lastRevision <= after || this.#firstRevision > through) return [];
    const content = this.#content;
    if (!Buffer.isBuffer(content)) return content && [content];
    const keys: string[] = [];
    for (let at = 0; at < this.#length;) {
      const revision = this.#firstRevision + content.readUInt16LE(at);
      const end = at + HEADER_BYTES + content.readUIntLE(at + 2, 3);
      if (revision > after && revision <= through) keys.push(content.toString("latin1", at + HEADER_BYTES, end));
      at = end;
    }
    return keys;
  }

  evict(): void {
    this.#content = undefined;
  }
}
